package serviceload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/service"
)

var (
	_ serversim.Store   = (*workload)(nil)
	_ serversim.Guarded = (*workload)(nil)
)

// Fill implements serversim.Store.
func (l *workload) Fill(ctx context.Context, p *serversim.Process, bytes int) error {
	_, err := l.ops.fill.Call(ctx, l.tapOf(p).local, strings.Repeat(".", bytes))
	return err
}

// CheckSnapshot implements serversim.Store. Every kind of state writes JSON that the default one can read.
func (l *workload) CheckSnapshot(c *serversim.Cluster, index core.Index, snapshot io.Reader) error {
	var restored *stampedLedger
	reader := service.Service[stampedLedger]{Name: "reader", Version: latestVersion, New: func() *stampedLedger {
		restored = new(stampedLedger)
		return restored
	}}
	content, err := io.ReadAll(snapshot)
	m, failed := reader.Machine("")
	if err = errors.Join(err, failed); err == nil {
		err = m.Restore(bytes.NewReader(content))
	}
	if err == nil && l.hasDefaultSnapshots() {
		err = restored.checkAwkward()
	}
	if err == nil {
		err = checkRefusals(l.world.NewRandom(), content, &restored.Ledger)
	}
	if err != nil {
		return err
	}
	h := l.historyOf(c)
	l.mu.Lock()
	defer l.mu.Unlock()
	want := h.tip
	for want.Entry.Index > uint64(index) {
		want = want.parent
	}
	if got := l.links[restored.Receipt.Position]; got == nil || got.Entry.Index > uint64(index) || got.ancestor(want.Count) != want {
		return fmt.Errorf("it has the state %+v, and not that after %v", restored.Receipt, want)
	}
	return nil
}

// Forbidden implements serversim.Guarded.
func (l *workload) Forbidden(c *serversim.Cluster) serversim.Write {
	u := l.newUser(l.historyOf(c), "a client without a valid token")
	argument := string(l.encode(u.newWrite().expect("unauthorized").order))
	return serversim.Write{Method: http.MethodPost, Path: "/v1/call/append", Body: argument, Redis: "CALL append '" + argument + "'"}
}
