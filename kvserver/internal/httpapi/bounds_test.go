package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/internal/host/node/metrics"
	"github.com/seaworthy-raft/seaworthy/internal/host/node/watch"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// Open transactions are bounded in number and in bytes. One that finishes frees its share.
func TestOpenTransactionsAreBounded(t *testing.T) {
	var o openTxns
	used := func() int { return int(o.budget.Used()) }
	value := make([]byte, kv.ValueBytesMax-100) // two of them fit into a transaction
	write := func(id uint64, name string) error {
		return o.with(id, func(tx *store.TxnBuffer) error { return tx.Put([]byte(name), value, true) })
	}
	var ids []uint64
	for {
		id, err := o.open()
		if err != nil {
			if node.ErrorOf(err).Code != "busy" {
				t.Error(err)
			}
			break
		}
		ids = append(ids, id)
		_, _ = write(id, "a"), write(id, "b") // refused when all together are full
		if err := write(id, "c"); err == nil {
			t.Fatal("a transaction takes more than a command can have")
		}
	}
	if most := txnBytesMax - len(value); len(ids) != txnsMax || used() > txnBytesMax || used() < most {
		t.Errorf("%d transactions with %d bytes, want %d with %d to %d", len(ids), used(), txnsMax, most, txnBytesMax)
	}
	o.drop(ids[0])
	if err := write(ids[len(ids)-1], "a"); err != nil {
		t.Error(err)
	}
	for _, id := range ids {
		o.drop(id)
	}
	if used() != 0 {
		t.Errorf("%d bytes are left of no transaction", used())
	}
}

// The number of watches is bounded, and so is the number of large values in flight. Small values do not wait for large
// ones.
func TestWatchesAreBounded(t *testing.T) {
	m := kv.New(kv.DefaultLimits())
	h := newHandler(t, store.NewChanges(m))
	web := httptest.NewServer(h)
	defer web.Close()
	for i, value := range []int{1, largeBytes + 1} {
		m.Apply(uint64(i+1), 0, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: fmt.Append(nil, i), Value: make([]byte, value)}), nil)
	}
	none := httptest.NewServer(newHandler(t, nil))
	defer none.Close()
	want(t, "without changes", testkit.Ask(t, none.URL, "GET /v1/watch", nil, ""), `404 {"code":"not_found","message":"watches are not enabled on this replica","applied":"no"}`)
	h.watches.open.Store(watch.OpenMax)
	want(t, "one too many", testkit.Ask(t, web.URL, "GET /v1/watch?from=1", nil, ""), `429 {"code":"busy","message":"there are 4096 watches at this replica already","applied":"no"}`)
	h.watches.open.Store(0)
	for range largeMax {
		h.watches.large <- struct{}{}
	}
	want(t, "a small value", testkit.Ask(t, web.URL, "GET /v1/watch?from=1&key=0", nil, ""), `200 {"changes":[{"index":1,"key":"0","value":"\u0000","version":1}],"next":3}`)
	in, end := testkit.Events(t, web.URL, "from=2", 0)
	defer end()
	testkit.ReadEvent(t, in)
	large := make(chan string)
	go func() {
		line, _ := in.ReadString('\n')
		large <- line
	}()
	select {
	case line := <-large:
		t.Errorf("a large value that does not wait: %.20q", line)
	case <-time.After(20 * time.Millisecond):
	}
	<-h.watches.large
	want(t, "a large value in its turn", <-large, "id: 2\n")
}

// A client that does not read blocks no other, and is disconnected. If it reconnects too late, it gets ErrCompacted.
func TestWatchTooSlow(t *testing.T) {
	m := kv.New(kv.DefaultLimits())
	h := newHandler(t, store.NewChanges(m))
	h.watches.writeTimeout = 50 * time.Millisecond
	web := httptest.NewServer(h)
	defer web.Close()
	in, end := testkit.Events(t, web.URL, "from=1", 0)
	defer end()
	index := uint64(0)
	apply := func() {
		index++
		m.Apply(index, 0, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("k"), Value: make([]byte, kv.ValueBytesMax)}), nil)
	}
	for range store.ChangesBytesMax/kv.ValueBytesMax - 1 { // as JSON, more than the socket buffers hold
		apply()
	}
	for h.watches.open.Load() > 0 {
		time.Sleep(time.Millisecond)
	}
	if _, err := io.Copy(io.Discard, in); err == nil {
		t.Error("the stream has an end as if it were complete")
	}
	apply()
	c, err := client.New(client.Config{Addresses: []string{web.Listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range c.Watch(t.Context(), client.WatchOptions{From: 1}) {
		var refused *client.Error
		if !errors.Is(err, client.ErrCompacted) || !errors.As(err, &refused) || refused.Oldest != 2 {
			t.Errorf("%v, at index %d", err, index)
		}
	}
}

// newHandler returns a handler whose watches see these changes, not those of its replica.
func newHandler(t *testing.T, changes *store.Changes) *Handler {
	s := testkit.Start(t, 1)[0]
	return New(store.New(s, store.Options{Changes: changes}), metrics.New(s), false)
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}
