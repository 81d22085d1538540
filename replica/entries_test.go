package replica

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// batcher replies with the ID and the data of each entry. Its snapshots are declined.
type batcher struct {
	*ledger
	kinds   []core.EntryKind
	largest int
	missing int // how many replies it leaves out
}

func (b *batcher) ApplyEntries(entries []core.Entry) (replies [][]byte) {
	b.largest = max(b.largest, len(entries))
	for _, e := range entries {
		b.kinds = append(b.kinds, e.Kind)
		replies = append(replies, fmt.Appendf(nil, "%v %s", e.EntryID, e.Data))
	}
	return replies[b.missing:]
}

func (b *batcher) Err() error            { return nil }
func (b *batcher) Snapshot() io.WriterTo { return b }

func (b *batcher) WriteTo(io.Writer) (int64, error) {
	return 0, fmt.Errorf("%w: not now", ErrSnapshotDeclined)
}

// runOn starts a single replica with sm, and has it commit three commands at once.
func runOn(t *testing.T, sm *batcher, o Options) *host {
	n := newHost(t, 1, 1, o)
	sm.ledger = n.sm
	run := func() {
		for len(n.writes)+len(n.tasks)+len(n.saves) > 0 {
			n.sync(len(n.writes))
			tasks := slices.Concat(n.tasks, n.saves)
			n.tasks, n.saves = nil, nil
			for _, task := range tasks {
				task.Run(sm)
				n.replica.Applied(task)
			}
		}
	}
	for range 40 {
		n.tick()
		run()
	}
	n.replica.ProposeBatch([]core.Proposal{
		{Tag: 0, Data: []byte("a")}, {Tag: 1, Data: []byte("b")}, {Tag: 2, Data: []byte("c")},
	})
	run()
	return n
}

func TestEntryApplierGetsBatchesOfAllKinds(t *testing.T) {
	sm := &batcher{}
	n := runOn(t, sm, Options{})
	for tag, want := range []string{"2@1 a", "3@1 b", "4@1 c"} {
		if got := n.answers[uint64(tag)].reply; got != want {
			t.Errorf("proposal %d got the reply %q, want %q", tag, got, want)
		}
	}
	if sm.largest != 3 || sm.kinds[0] != core.EntryNoop {
		t.Errorf("the largest batch had %d entries, and the kinds were %v", sm.largest, sm.kinds)
	}
}

func TestEntryApplierWithTooFewRepliesHalts(t *testing.T) {
	h := runOn(t, &batcher{missing: 1}, Options{}).replica.Halted()
	if h == nil || h.Reason != HaltStateMachine || !strings.Contains(h.Error(), "0 replies for 1 entries") {
		t.Errorf("halted: %v", h)
	}
}

func TestDeclinedSnapshotDoesNotHalt(t *testing.T) {
	n := runOn(t, &batcher{}, Options{SnapshotBytes: 1})
	if h := n.replica.Halted(); h != nil || len(n.retries) == 0 {
		t.Errorf("halted: %v; %d retries", h, len(n.retries))
	}
}
