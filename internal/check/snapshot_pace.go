package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks PropertySnapshotPace. A replica that takes too few snapshots fills its disk with log, and one that retries
// a failed save at once keeps a full disk busy. Neither violates safety, so no other check would notice. There are two bounds:
//
//	checkLogCompacted    At the end of the calm, fewer than SnapshotBytes of entries still wait for a snapshot.
//	checkRetryDelayed    After a failed save, the next of its kind waits for two election timeouts, unless the host insists.
//
// The exact schedule of snapshots is left to the tests of replica/planner.go and replica/backoff.go.
//
// An entry is handed over when the replica gives it to its state machine, in a task. The checker follows a replica's own
// snapshot through the tasks and writes that the replica gives to its host:
//
//	         TaskSnapshot            Write.Publish               write completed
//	idle ──────────────────▶ saving ───────────────▶ publishing ─────────────────▶ idle
//	  ▲                        │
//	  └────────────────────────┘ SaveFailed

// retryTimeoutsMin is the shortest delay after a failed save, in election timeouts.
const retryTimeoutsMin = 2

// snapshotPace is what the checker remembers of the snapshots of one process.
type snapshotPace struct {
	own ownSnapshot

	// appliedAtStart is the last entry that the state machine already had when the process started.
	appliedAtStart core.Index
	// handedWhileIdle is the end of the last batch that was handed over while no snapshot was in progress.
	handedWhileIdle core.Index

	// These are the first ticks at which a snapshot of each kind may begin again, or zero. A marker is a snapshot without data,
	// with which a replica.Persistent state machine compacts the log. It has its own delay, because a disk that cannot hold a
	// copy of the state can still hold a marker.
	dataRetryAt, markerRetryAt uint64
}

// ownSnapshot is the snapshot that the process has most recently begun itself, as opposed to one from a leader.
type ownSnapshot struct {
	index      core.Index
	marker     bool
	inProgress bool   // it is being saved or published
	publishSeq uint64 // the write that publishes it, or zero if that has not been submitted
	durable    bool   // that write has completed
}

// checkTask records a task that replica i gives to its state machine, and checks it if it begins a snapshot.
func (c *Checker) checkTask(i int, t *replica.Task) *violation {
	r := &c.replicas[i]
	switch t.Kind {
	case replica.TaskApply:
		c.sizes.extend(t.Entries)
		if !r.pace.own.inProgress {
			r.pace.handedWhileIdle = t.Index
		}

	case replica.TaskRestore:
		r.stored.noteRestoreBegun(&t.Snapshot) // for PropertyReleased

	case replica.TaskSnapshot:
		marker := t.Snapshot.Index < t.Index // a marker leaves out the last entry that was handed over, which is t.Index
		r.pace.own = ownSnapshot{index: t.Snapshot.Index, marker: marker, inProgress: true}
		return c.checkRetryDelayed(i)
	}
	return nil
}

// checkRetryDelayed checks that the snapshot which replica i has just begun does not follow a failed save too soon.
func (c *Checker) checkRetryDelayed(i int) *violation {
	p := &c.replicas[i].pace
	if now, allowedAt := c.view.Ticks(i), *p.retryAt(); now < allowedAt {
		return c.violation(i, PropertySnapshotPace,
			"it begins a snapshot up to entry %d at tick %d; a save has failed, and the next must wait until tick %d",
			p.own.index, now, allowedAt)
	}
	return nil
}

// retryAt returns the field that delays snapshots of the kind that the process has most recently begun.
func (p *snapshotPace) retryAt() *uint64 {
	if p.own.marker {
		return &p.markerRetryAt
	}
	return &p.dataRetryAt
}

// noteSaveFailed records that the snapshot of replica i could not be saved.
func (c *Checker) noteSaveFailed(i int) {
	p := &c.replicas[i].pace
	shortest, _ := c.view.ElectionTicks()
	p.own.inProgress = false
	*p.retryAt() = c.view.Ticks(i) + retryTimeoutsMin*uint64(shortest)
}

// noteForced records that the host insists on a snapshot, which need not wait for any delay.
func (p *snapshotPace) noteForced() {
	p.dataRetryAt = 0
	p.markerRetryAt = 0
}

// notePublish records that the save has succeeded, and that the write seq publishes the snapshot. A disk that has held a
// snapshot of either kind can hold a marker, so markers no longer wait.
func (p *snapshotPace) notePublish(seq uint64) {
	p.own.publishSeq = seq
	p.markerRetryAt = 0
}

// noteCompleted records that the writes up to seq are durable, just before the replica is notified.
func (p *snapshotPace) noteCompleted(seq uint64) {
	if p.own.publishSeq != 0 && seq >= p.own.publishSeq {
		p.own.durable = true
	}
}

// noteEventEnded ends a snapshot that has become durable. noteCompleted cannot do that, because the replica may hand over
// entries for an earlier write of the same notification, while it still regards the snapshot as in progress.
func (p *snapshotPace) noteEventEnded() {
	if p.own.durable {
		p.own.inProgress = false
	}
}

// checkLogCompacted checks that replica i, which has come to rest without any fault, has no snapshot due.
//
// A replica compares the size of its log with SnapshotBytes when it hands over a batch, unless a snapshot is in progress. If
// the limit is reached, it requests a snapshot, and retries until that is durable. So at rest, the entries between the latest
// snapshot and handedWhileIdle are below the limit. Two kinds of entry do not count:
//
//   - The first one after the snapshot. If that is a marker, the replica has counted this entry towards it.
//   - Those up to appliedAtStart, whose size the replica only estimates if it has not loaded them.
//
// For example, let SnapshotBytes be 100, and each entry have 30 bytes. A replica hands over the entries up to 20 while idle,
// and its latest snapshot is at 15. The entries 17 to 20 have 120 bytes, so that is a violation.
func (c *Checker) checkLogCompacted(i int) *violation {
	r := &c.replicas[i]
	limit := c.view.SnapshotBytes()
	after := max(r.st.Snapshot.Index+1, r.pace.appliedAtStart)
	if limit == 0 || r.pace.handedWhileIdle <= after {
		return nil
	}

	if waiting := c.sizes.between(after, r.pace.handedWhileIdle); waiting >= limit {
		return c.violation(i, PropertySnapshotPace,
			"it is at rest, but its latest snapshot is %v, and %d bytes up to entry %d wait for the next; SnapshotBytes is %d",
			r.st.Snapshot, waiting, r.pace.handedWhileIdle, limit)
	}
	return nil
}
