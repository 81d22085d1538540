package server

import (
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The log of a large state takes more than its usual space only where the disk has room. It must never take what the next
// snapshot needs, because only that snapshot can compact it. The groups of a host share their disk, so each of them
// also returns that space when another lacks some, even if it is idle.

// room is what the disk goroutine knows about free space.
type room struct {
	// The free space for the log and for snapshots, which may be on one disk. Zero means that it is unknown.
	forLog, forSnapshots atomic.Int64
	measuredAt           int64 // the log's byte count at that time

	trimmed bool // no segment has become obsolete since the log was trimmed
	backlog bool // the latest write has kept compacted entries

	borrows atomic.Bool // the log may take more than its usual space
}

// lacks reports whether a snapshot and more log of these sizes did not fit at the last measurement.
func (r *room) lacks(snapshot, log uint64) bool {
	below := func(free int64, bytes uint64) bool { return free > 0 && uint64(free) < bytes }
	return below(r.forLog.Load(), log) || below(r.forSnapshots.Load(), snapshot+log)
}

func (d *disk) measureFree() {
	c := &d.s.config
	free := system.At(c.Dir).DiskFree(c.Dir)
	noteFree(&d.room.forLog, free)
	if c.SnapshotDir != "" {
		free = system.At(c.SnapshotDir).DiskFree(c.SnapshotDir)
	}
	noteFree(&d.room.forSnapshots, free)
	d.room.measuredAt = d.s.storage.Written()
}

// noteFree records a measurement. A full disk reports zero, as does a system that cannot measure. After an earlier
// measurement has worked, zero therefore means that the disk is full.
func noteFree(latest *atomic.Int64, free int64) {
	if latest.Load() > 0 {
		free = max(free, 1)
	}
	latest.Store(free)
}

// noteWritten is called after each batch of writes, with the last of them.
func (d *disk) noteWritten(last *replica.Write, compacts bool) {
	r := &d.room
	if compacts || d.s.storage.Written()-r.measuredAt >= d.usualBytes()/16 {
		d.measureFree()
	}

	backlog := last.KeepBytes != 0
	if compacts || r.backlog && !backlog {
		r.trimmed = false
	}
	r.backlog = backlog
}

// reviewRoom applies the rules on space without a write: after a snapshot has lacked space, and regularly in a host.
func (d *disk) reviewRoom() error {
	d.measureFree()
	if err := d.makeRoom(); err != nil {
		return err
	}

	d.maybeRequestSnapshot()
	if d.room.backlog {
		d.s.inbox.nudge() // see loop.backlogBytes
	}
	return nil
}

// isCrowded reports whether a log that has grown by that much takes a third of the space that the next snapshot leaves, or
// a group of the same host lacks space.
func (d *disk) isCrowded(grown int64) bool {
	return d.s.seat.DiskIsShort() || d.room.lacks(uint64(d.snapshotBytes.Load()), 2*uint64(max(grown, 0)))
}

// makeRoom returns the segments that wait for reuse to the file system if space is short. With a large state they may take
// twice as much as a snapshot. Those of a small state are a part of the log's usual space.
func (d *disk) makeRoom() error {
	grown := d.s.storage.Written() - d.written
	recycles := !d.room.trimmed && 2*d.snapshotBytes.Load() > d.usualBytes()
	d.room.borrows.Store(recycles || d.room.backlog || grown > d.usualBytes())

	if !recycles || !d.s.shortages.Any() && !d.isCrowded(grown) {
		return nil
	}
	return d.trimLog()
}

func (d *disk) trimLog() error {
	if err := d.s.storage.Trim(); err != nil {
		return err
	}
	d.room.trimmed = true
	d.measureFree()
	return nil
}
