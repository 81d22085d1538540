package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Zero stands for "no transfer" in the checker's own state, and must not match a report that names no target.
func TestAbortReportNeedsTarget(t *testing.T) {
	w := settled(t, 3)
	w.c.OnEvent(0, core.Event{Kind: core.EventTransferAborted})
	w.fired(PropertyTrueEvents, 0, "replica 0")
}

// A process reports at most once why it cannot start an election.
func TestMissingEntriesAreReportedOnce(t *testing.T) {
	w := settled(t, 3)
	w.c.OnCorrupted(1, end(1, 4))
	w.misses(1, core.EntryID{Term: 1, Index: 4})
	report := core.Event{Kind: core.EventEntriesMissing, Replica: 2}

	w.c.OnEvent(1, report)
	w.silent()

	w.c.OnEvent(1, report)
	w.fired(PropertyTrueEvents, 1, "before")
}

// This is the example of events_disks.go: after a write at tick 50, a stall may be reported from tick 60 on.
func TestStallReportNeedsAnElectionTimeoutWithoutWrites(t *testing.T) {
	reportStallAt := func(tick uint64) *fakeWorld {
		w := newFakeWorld(t, 3, 0)
		w.atOnce = true
		w.tick = 50
		w.look(1)
		w.term(1, 1, nobody)
		w.silent()

		w.tick = tick
		w.c.OnEvent(1, core.Event{Kind: core.EventDiskStalled, Replica: 2})
		return w
	}

	reportStallAt(59).fired(PropertyTrueEvents, 1, "less than an election timeout ago")
	reportStallAt(60).silent()
}
