package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// hand gives the state machine of replica i what its log has up to j, as a page.
func (w *fakeWorld) hand(i int, j core.Index) {
	c := w.cores[i]
	w.c.OnTask(i, &replica.Task{Kind: replica.TaskApply, Entries: c.entries[:j-c.base.id.Index], Index: j})
}

// takes has replica i take a snapshot up to j, and publish it with write seq.
func (w *fakeWorld) takes(i int, j core.Index, seq uint64) core.Snapshot {
	s := w.snapshotAt(i, j)
	w.c.OnTask(i, &replica.Task{Kind: replica.TaskSnapshot, Snapshot: s, Index: j})
	w.c.OnSubmit(i, &replica.Write{Seq: seq, PublishSet: true, Publish: s})
	return s
}

// begins has replica i, which has handed over the entries up to 3, begin a snapshot up to j. That is a marker if j is less.
func (w *fakeWorld) begins(i int, j core.Index) {
	w.c.OnTask(i, &replica.Task{Kind: replica.TaskSnapshot, Snapshot: w.snapshotAt(i, j), Index: 3})
}

// failsToSave is like begins, at tick 0, after which the save fails. The delay then ends at tick 20.
func (w *fakeWorld) failsToSave(i int, j core.Index) {
	w.atOnce = true
	w.tick = 0
	w.begins(i, j)
	w.c.OnSaveFailed(i)
}

// publishes is like takes, after which the replica learns that the snapshot is durable and drops the log up to base.
func (w *fakeWorld) publishes(i int, j, base core.Index, seq uint64) {
	s := w.takes(i, j, seq)
	w.c.OnCompleted(i, seq)
	c := w.cores[i]
	w.disks[i].snapshot, c.st.Snapshot = s, s.EntryID
	if n := base - c.base.id.Index; n > 0 {
		b := c.entries[n-1]
		c.base, c.entries = fakePosition{b.EntryID, b.Digest}, c.entries[n:]
	}
	w.look(i)
}

// snapshots has replicas take one after each command.
func snapshots(w *fakeWorld) *core.Limits {
	w.atOnce, w.snapshotBytes = true, 1
	return &w.cores[0].limits
}

// size is that of the last entry.
func (w *fakeWorld) size() uint64 {
	e, _ := w.cores[0].Entry(3)
	return e.Bytes()
}

var brokenSnapshots = []breakage{
	{
		name: "no snapshot when enough was applied", property: PropertySnapshotPace, replica: 0, values: []string{"entry 3"},
		breaks: func(w *fakeWorld) {
			snapshots(w)
			w.hand(0, 3)
			w.c.AtRest(0)
		},
	},
	{
		name: "no second snapshot", property: PropertySnapshotPace, replica: 0, values: []string{"1@1", "entry 3"},
		breaks: func(w *fakeWorld) {
			snapshots(w)
			w.hand(0, 1)
			w.publishes(0, 1, 1, 1)
			w.hand(0, 3)
			w.c.AtRest(0)
		},
	},
	{
		name: "a failed save that is not tried again", property: PropertySnapshotPace, replica: 0, values: []string{"entry 3"},
		breaks: func(w *fakeWorld) {
			snapshots(w)
			w.hand(0, 3)
			w.failsToSave(0, 3)
			w.c.AtRest(0)
		},
	},
	{
		name: "a failed save that is tried again too soon", property: PropertySnapshotPace, replica: 0,
		values: []string{"tick 19", "tick 20"},
		breaks: func(w *fakeWorld) {
			w.failsToSave(0, 3)
			w.tick = 19
			w.begins(0, 3)
		},
	},
	{
		name: "a failed marker that is tried again at once", property: PropertySnapshotPace, replica: 0, values: []string{"entry 2"},
		breaks: func(w *fakeWorld) {
			w.failsToSave(0, 2)
			w.begins(0, 2)
		},
	},
	{
		name: "a marker that ends the delay of data", property: PropertySnapshotPace, replica: 0, values: []string{"entry 3"},
		breaks: func(w *fakeWorld) {
			w.failsToSave(0, 3)
			w.begins(0, 2)
			w.c.OnSubmit(0, &replica.Write{Seq: 1, PublishSet: true, Publish: w.snapshotAt(0, 2)})
			w.begins(0, 3)
		},
	},
	{
		name: "a log that is not compacted", property: PropertyCompaction, replica: 0, values: []string{"entry 3"},
		breaks: func(w *fakeWorld) { snapshots(w); w.hand(0, 3); w.publishes(0, 3, 0, 1) },
	},
	{
		name: "a log without its tail", property: PropertyCompaction, replica: 0, values: []string{"entry 3"},
		breaks: func(w *fakeWorld) { snapshots(w).TrailingBytes = w.size(); w.hand(0, 3); w.publishes(0, 3, 3, 1) },
	},
	{
		name: "a follower keeps two snapshots", property: PropertyReleased, replica: 1, values: []string{"2@1"},
		breaks: func(w *fakeWorld) {
			snapshots(w)
			w.hand(1, 2)
			w.publishes(1, 2, 2, 1)
			w.hand(1, 3)
			w.publishes(1, 3, 3, 2)
		},
	},
	{
		name: "a write without news", property: PropertyWritesHaveNews, replica: 0, values: []string{"commit index 3"},
		breaks: func(w *fakeWorld) {
			h := w.disks[0].hard
			h.Commit = 3
			w.c.replicas[0].written.hard = w.disks[0].hard
			w.c.OnSubmit(0, &replica.Write{Seq: 1, HardStateSet: true, HardState: h})
		},
	},
}

// A replica may keep the required tail of its log and, as leader, a snapshot that a peer is receiving with the log
// after it. It may write anything new.
func TestSnapshotsInTime(t *testing.T) {
	w := settled(t, 3)
	l := snapshots(w)
	l.TrailingBytes = w.size()
	w.hand(0, 2)
	w.publishes(0, 2, 1, 1)
	l.TrailingBytes, l.UnappliedBytes = 0, 1<<20
	w.cores[0].peers = []core.Progress{{ID: 3, State: core.ProgressSnapshot, Stream: core.SnapshotStream{ID: w.cores[0].st.Snapshot}}}
	w.c.OnTask(0, &replica.Task{Kind: replica.TaskApply, Entries: w.cores[0].entries[1:], Index: 3})
	w.publishes(0, 3, 2, 2)
	w.silent()
	w.c.OnSubmit(0, &replica.Write{Seq: 3, HardStateSet: true, HardState: core.HardState{Term: 9}})
	w.silent()
}

func TestSnapshotPaceAllows(t *testing.T) {
	for name, allowed := range map[string]func(w *fakeWorld){
		"a retry after the delay": func(w *fakeWorld) {
			w.failsToSave(0, 3)
			w.tick = 20
			w.begins(0, 3)
		},
		"a retry on which the host insists": func(w *fakeWorld) {
			w.failsToSave(0, 3)
			w.c.OnTakeSnapshot(0)
			w.begins(0, 3)
		},
		"a marker after failed data": func(w *fakeWorld) {
			w.failsToSave(0, 3)
			w.begins(0, 2)
		},
		"a marker after a failed marker and saved data": func(w *fakeWorld) {
			w.failsToSave(0, 1)
			w.takes(0, 1, 1)
			w.begins(0, 2)
		},
		"a log below the limit": func(w *fakeWorld) {
			w.snapshotBytes = 1 << 20
			w.hand(0, 3)
			w.c.AtRest(0)
		},
		"entries that were handed over during a snapshot": func(w *fakeWorld) {
			snapshots(w)
			w.hand(0, 1)
			s := w.takes(0, 1, 1)
			w.c.OnCompleted(0, 1)
			w.hand(0, 3)
			w.cores[0].limits.TrailingBytes = 1 << 20
			w.disks[0].snapshot = s
			w.cores[0].st.Snapshot = s.EntryID
			w.look(0)
			w.c.AtRest(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := settled(t, 3)
			allowed(w)
			w.silent()
		})
	}
}
