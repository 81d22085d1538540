package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// fetchingMemory is a storage that can read entries back. The test answers the fetches.
type fetchingMemory struct {
	*Memory
	evict int           // Open leaves out this many entries
	all   *[]core.Entry // set to the whole log by Open
}

func (m fetchingMemory) Open() (Opened, error) {
	o, err := m.Memory.Open()
	st := &o.State
	o.Fetches = true
	*m.all = st.Entries
	if m.evict > 0 {
		base := st.Entries[m.evict-1]
		st.Base, st.BaseDigest, st.BaseTime = base.EntryID, base.Digest, base.Time
		st.Entries = st.Entries[m.evict:]
		st.Evicted = &core.Evicted{Runs: []core.Run{{Last: base.EntryID}}}
	}
	return o, err
}

// restartFetching restarts a sole voter that has 21 entries, of which the first ones are evicted. It returns all of them.
func restartFetching(t *testing.T, evict int, o func(all []core.Entry) Options) (n *host, all []core.Entry) {
	c := newCluster(t, 1, Options{})
	n = c.elect(1)
	for tag := range uint64(20) {
		n.replica.Propose(tag+1, make([]byte, 100))
		n.settle()
	}
	c.ticks(5)

	storage := fetchingMemory{n.disk, evict, &all}
	if _, err := storage.Open(); err != nil {
		t.Fatal(err)
	}
	n.sm = &ledger{}
	r, err := New(testConfig(1), o(all), storage, n)
	if err != nil {
		t.Fatal(err)
	}
	n.replica = r
	n.tick()
	return n, all
}

func fetching([]core.Entry) Options { return Options{Fetches: true} }

// pendingFetch returns the fetch among the outstanding writes.
func (n *host) pendingFetch() *Fetch {
	n.t.Helper()
	for _, w := range n.writes {
		if w.Fetch != nil {
			return w.Fetch
		}
	}
	n.t.Fatal("nothing is being fetched")
	return nil
}

func TestRetentionBoundsTheLogInMemory(t *testing.T) {
	for _, fetches := range []bool{false, true} {
		n, _ := restartFetching(t, 0, func([]core.Entry) Options { return Options{Fetches: fetches} })
		n.settle()
		n.replica.SetRetention(Retention{MemoryBytes: 1000})
		if bytes := n.replica.Core().BytesAfter(0); n.replica.Fetches() != fetches || (bytes <= 1000) != fetches || bytes < 500 {
			t.Errorf("Options.Fetches is %t, and %d bytes are in memory", fetches, bytes)
		}
	}
	if newHost(t, 1, 1, Options{Fetches: true}).replica.Fetches() {
		t.Error("it fetches from a storage that does not provide for that")
	}
}

func TestEvictedEntriesAreAppliedAfterAStart(t *testing.T) {
	n, all := restartFetching(t, 10, fetching)
	n.pendingFetch().Entries = all[:10]
	n.settle()
	for range 30 {
		n.tick()
		n.settle()
	}
	if len(n.sm.commands) != 20 {
		t.Errorf("%d commands are applied", len(n.sm.commands))
	}
}

func TestReplicaHaltsWithoutItsEvictedEntries(t *testing.T) {
	n, _ := restartFetching(t, 10, fetching)
	cause := errors.New("input/output error")
	n.pendingFetch().Err = cause
	n.sync(len(n.writes))
	if h := n.replica.Halted(); h == nil || h.Reason != HaltRead || !errors.Is(h, cause) {
		t.Errorf("halted: %v", h)
	} else if !strings.Contains(h.Error(), "log unreadable") {
		t.Errorf("the error does not blame the log: %v", h)
	}
}

func TestAnchorAtAnEvictedEntryIsChecked(t *testing.T) {
	for _, foreign := range []uint64{0, 1} {
		n, all := restartFetching(t, 10, func(all []core.Entry) Options {
			return Options{Fetches: true, Persistent: true, Applied: all[4].EntryID, Anchor: Anchor{7, all[4].Digest + foreign}}
		})
		if n.replica.Confirmed() {
			t.Error("the state is confirmed before its anchor is checked")
		}

		f := n.pendingFetch()
		f.PrevDigest, f.Entries = all[4].Digest, all[5:10]
		n.sync(len(n.writes))
		if h := n.replica.Halted(); (h != nil && errors.Is(h, ErrForeignState)) != (foreign != 0) {
			t.Errorf("the digest differs by %d; halted: %v", foreign, h)
		}
	}
}
