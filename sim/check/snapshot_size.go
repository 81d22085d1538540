package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
)

// This file checks the part of PropertySnapshotPace that concerns the size of the log. A replica that overlooks its limit,
// SnapshotBytes, fills its disk.
//
// The checker counts the bytes of the entries that the replica has handed over, that is, given to its state machine, since a
// snapshot or a restore last began. The invariant is that a batch of entries that leaves the count at SnapshotBytes or more
// begins a snapshot in the same event, unless
//
//   - a snapshot is in progress, or the replica is in the delay after a failed save (countHanded), or
//   - no snapshot is possible, or one of two exemptions applies (checkSizeLimitHonored).
//
// The replica compares its count only when it hands over a batch, so nothing is required when such an obstacle ends.
//
// For example, let SnapshotBytes be 100:
//
//	event                        count  required
//	a batch of 60 bytes           60    nothing
//	a batch of 50 bytes          110    a snapshot, which restarts the count
//	a batch of 120 bytes         120    nothing, because that snapshot is in progress
//	the snapshot is durable      120    nothing
//	a batch of 10 bytes          130    a snapshot

// sizeCount is the count of one process towards SnapshotBytes.
type sizeCount struct {
	// The count covers the entries after this index, up to the last one handed over (snapshotPace.handed). When a process
	// starts, it is the index of the snapshot on its disk.
	after core.Index
	// limitReached is set if a batch of the current event requires a snapshot, and none has begun since.
	limitReached bool

	// A state machine with its own disk starts with the entries up to appliedAtStart already applied. They are not handed over
	// again, but those after the snapshot count too, because they are still in the log.
	appliedAtStart core.Index
	// estimated is set if the process has started without loading its whole log into memory. The replica can then only estimate
	// the size of the entries up to appliedAtStart. checkRestart sets both fields, and restartAfter clears this one.
	estimated bool
}

// restartAfter restarts the count, because a snapshot or a restore has begun with the entries up to index.
func (s *sizeCount) restartAfter(index core.Index) {
	s.after = index
	s.limitReached = false
	s.estimated = false
}

// countedBytes returns the count. c.sizes has the size of every entry that any replica has handed over.
func (c *Checker) countedBytes(p *snapshotPace) uint64 {
	return c.sizes.between(p.size.after, p.handed)
}

// overSizeLimit reports whether the count has reached SnapshotBytes. A limit of zero is never reached.
func (c *Checker) overSizeLimit(p *snapshotPace) bool {
	limit := c.view.SnapshotBytes()
	return limit != 0 && c.countedBytes(p) >= limit
}

// countHanded records a batch that replica i has handed over. snapshotPace.handed already includes it.
func (c *Checker) countHanded(i int, batch []core.Entry) {
	p := &c.replicas[i].pace
	c.sizes.extend(batch)

	if p.own.inProgress || p.retry.delayed() {
		return
	}
	if c.overSizeLimit(p) {
		p.size.limitReached = true
	}
}

// checkSizeLimitHonored checks, at the end of an event, that replica i has begun the snapshot that a batch has required.
func (c *Checker) checkSizeLimitHonored(i int) *violation {
	p := &c.replicas[i].pace
	if !p.size.limitReached {
		return nil
	}
	p.size.limitReached = false // if the snapshot is excused below, the next batch requires it again

	// For example, a joining replica does not know the members yet, which a snapshot must contain.
	if !c.canSnapshot(i, p.handed) {
		return nil
	}
	// The replica's estimate may be too low, so a snapshot is required only once the entries that it has handed over, and so
	// measured exactly, reach the limit alone.
	if p.size.estimated && c.sizes.between(p.size.appliedAtStart, p.handed) < c.view.SnapshotBytes() {
		return c.excuse(exempt.LateFirstSnapshot)
	}
	// A state machine with its own disk has a separate delay for each of two kinds of snapshot. countHanded has considered only
	// the delay after the last failure, but a longer one after an earlier failure may still be running.
	if c.excusesPersistentWait(i) {
		return nil
	}

	return c.violation(i, PropertySnapshotPace,
		"it has handed over %d bytes since its last snapshot, up to entry %d, and begins no other; SnapshotBytes is %d",
		c.countedBytes(p), p.handed, c.view.SnapshotBytes())
}
