package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A faulty replica may release its only snapshot. The checker must still follow the next ones, without a panic.
func TestSnapshotAfterAllWereReleased(t *testing.T) {
	w := settled(t, 3)
	snapshots(w)
	w.c.OnSubmit(1, &replica.Write{Seq: 1, Released: []core.Snapshot{{}}})

	w.hand(1, 2)
	w.publishes(1, 2, 2, 2)
	w.silent()

	w.hand(1, 3)
	w.publishes(1, 3, 3, 3)
	w.fired(PropertyReleased, 1, "2@1")
}

// A leader may keep an older snapshot while a peer is receiving it, and for one tick longer.
func TestLeaderReleasesAnUnusedSnapshotWithinATick(t *testing.T) {
	w := settled(t, 3)
	snapshots(w).UnappliedBytes = 1 << 20
	leader := w.cores[0]
	nextTick := func() {
		w.tick++
		w.look(0)
	}

	w.hand(0, 2)
	w.publishes(0, 2, 2, 1)
	leader.peers = []core.Progress{{ID: 3, State: core.ProgressSnapshot, Stream: core.SnapshotStream{ID: leader.st.Snapshot}}}
	w.hand(0, 3)
	w.publishes(0, 3, 2, 2)
	nextTick()
	nextTick()
	w.silent()

	leader.peers[0].State = core.ProgressProbe
	nextTick()
	w.silent()

	nextTick()
	w.fired(PropertyReleased, 0, "has not released 2@1")
}
