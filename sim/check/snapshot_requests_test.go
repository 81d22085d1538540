package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
)

// A request for an entry that has not been handed over waits for that entry, and a lower request waits with it.
func TestSnapshotRequestWaitsForItsEntry(t *testing.T) {
	w := settled(t, 3)
	passTwoTicks := func() {
		w.look(1)
		w.tick += 2
		w.look(1)
	}

	w.hand(1, 2)
	w.c.OnSnapshotRequested(1, replica.SnapshotRequest{Index: 3})
	passTwoTicks()
	w.silent()

	w.c.OnSnapshotRequested(1, replica.SnapshotRequest{Index: 2})
	passTwoTicks()
	w.silent()

	w.hand(1, 3)
	passTwoTicks()
	w.fired(PropertySnapshotPace, 1, "asked for a snapshot")
}
