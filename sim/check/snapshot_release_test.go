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
