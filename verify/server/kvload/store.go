package kvload

import (
	"context"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/kv"
)

var _ serversim.Store = (*workload)(nil)

// Fill implements serversim.Store, with a transaction whose long condition fails.
func (*workload) Fill(ctx context.Context, p *serversim.Process, bytes int) error {
	_, err := p.Server.Submit(ctx, kv.AppendCommand(nil, &kv.Command{Op: kv.OpTxn,
		Conditions: []kv.Condition{{Kind: kv.ConditionValue, Key: []byte("absent"), Value: make([]byte, bytes)}}}))
	return err
}

// CheckSnapshot implements serversim.Store. It compares the keys that never expire with the history.
func (l *workload) CheckSnapshot(c *serversim.Cluster, index core.Index, snapshot io.Reader) error {
	m := kv.New(kv.DefaultLimits())
	if err := m.Restore(snapshot); err != nil {
		return err
	}
	for _, kind := range []string{registers, counters, flickers, ballast} {
		if err := l.checkKeys(c, index, m, c.Name+kind); err != nil {
			return err
		}
	}
	return nil
}

func (l *workload) checkKeys(c *serversim.Cluster, index core.Index, m *kv.Machine, prefix string) error {
	var reply kv.Reply
	if err := kv.DecodeReply(m.Query(kv.AppendCommand(nil, &kv.Command{Op: kv.OpScanPrefix, Key: []byte(prefix)}), nil), &reply); err != nil {
		return err
	}
	h := l.historyOf(c)
	l.mu.Lock()
	defer l.mu.Unlock()
	want := h.stateAt(uint64(index), prefix)
	for _, item := range reply.Items {
		if c := want[string(item.Key)]; c.version != item.Version || c.value != brief(string(item.Value)) {
			return fmt.Errorf("it has %s=%s (version %d), and the last change was %v", item.Key, brief(string(item.Value)), item.Version, c)
		}
	}
	if len(reply.Items) != len(want) && !reply.More {
		return fmt.Errorf("it has %d keys with the prefix %s instead of %d", len(reply.Items), prefix, len(want))
	}
	return nil
}
