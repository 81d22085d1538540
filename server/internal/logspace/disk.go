package logspace

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// roomPerLogByte is the room that a byte of log needs: itself, and the byte that it may add to the next snapshot.
	roomPerLogByte = 2
	// deletionQuarters is the part of its volume's space that the log may take while a snapshot does not fit. Only
	// deletions can make it fit, so they get most of the space. The rest is left for the smaller snapshot.
	deletionQuarters = 3
	// slackSegments is the least that disk.retained is taken to be. The log begins and ends within a segment.
	slackSegments = 2
	// limitSegmentsMin is the least that the log may grow between snapshots, however little room there is.
	limitSegmentsMin = 2
	// measuresPerSnapshot is how often the free space is measured while the log grows by its usual size. The log's own growth
	// does not change the room, but that of a state machine's files does.
	measuresPerSnapshot = 4
	// shortPeriod is the time between two measurements while space is short.
	shortPeriod = time.Second
)

// disk follows the space on the volumes of the log and of the snapshots. They may be the same, which no portable call
// reveals, so the log is taken to use both.
type disk struct {
	// The free space at the latest measurement, plus what the log had then.
	logSpace, snapshotSpace uint64
	snapshotBytes           int64  // the size of the latest snapshot then
	logFree                 uint64 // or zero before the first measurement
	// limit bounds the log after the latest snapshot, and emergencyLimit does while saves fail.
	limit, emergencyLimit uint64
	// retained is the rest of the log: what the latest snapshot has not freed, and what is preallocated.
	retained uint64
	next     uint64 // see nextSnapshotBytes

	// Values of wal.Usage.Written. The latest snapshot covers what was written up to coveredAt, and was published at
	// publishedAt. What was written up to freedAt has been compacted, and up to appliedAt, applied.
	coveredAt, publishedAt, freedAt, appliedAt int64
	awaited                                    position // becomes appliedAt once its entry is applied
	save                                       save
	published                                  core.Index // of the latest snapshot that this replica has saved itself

	measurement measurement
	stale       bool // a snapshot has replaced another since the last measurement began
}

// position says that the log had no entry after index when it had been written up to a value of wal.Usage.Written.
type position struct {
	index   core.Index
	written int64
}

// save is the replica's own latest attempt at a snapshot.
type save struct {
	index     core.Index
	coveredAt int64
	withData  bool // and it is in progress
}

// measurement is the latest one that was begun.
type measurement struct {
	pending       bool
	at            time.Duration
	written       int64
	discarded     uint64
	logBytes      uint64
	snapshotBytes int64
	// unfinished bounds the space that a save in progress may have taken.
	unfinished uint64
}

// room is the space that the log may use.
type room struct {
	bytes uint64
	// tight means that the next snapshot is not expected to fit, or that something already lacks space.
	tight bool
	// fits means that a snapshot of the current state would fit now, and ample that the log could also grow meanwhile.
	fits, ample bool
}

// NoteSave reports that the replica begins a snapshot of what it has applied, which ends at an index.
func (p *Policy) NoteSave(index core.Index, withData bool) {
	p.disk.save = save{index, p.disk.appliedAt, withData}
}

// NoteSaveEnded reports that the snapshot has been saved, or has failed.
func (p *Policy) NoteSaveEnded() { p.disk.save.withData = false }

// NotePublished reports that the snapshot of NoteSave is about to become the latest.
func (p *Policy) NotePublished() {
	d := &p.disk
	d.coveredAt = max(d.coveredAt, d.save.coveredAt)
	d.published = d.save.index
}

// NoteFree reports the result of Decision.Measure. Zero means that a volume could not be measured. Its space is then
// unlimited, because nothing may be given up on a guess.
func (p *Policy) NoteFree(log, snapshots uint64) {
	d := &p.disk
	m := &d.measurement
	m.pending = false

	// A save in progress has taken an unknown part of what is reserved for it, so only a larger loss is news.
	update := func(space *uint64, free uint64) {
		if free == 0 {
			*space = unlimited
			return
		}
		now := min(free, sizeMax) + m.logBytes
		*space = max(now, min(*space, now+m.unfinished))
	}
	update(&d.logSpace, log)
	update(&d.snapshotSpace, snapshots)
	d.logFree = log
	d.snapshotBytes = m.snapshotBytes
}

func (d *disk) noteSnapshot(in *Input) {
	if in.Latest.Index != d.published { // it comes from the leader
		d.coveredAt = in.Files.Written
	}
	d.publishedAt = in.Files.Written
	d.stale = true
}

// followApplied advances appliedAt. A snapshot frees only applied entries, and those may lag far behind the written ones.
func (d *disk) followApplied(in *Input) {
	end := position{in.Last, in.Files.Written}
	if in.Applied >= end.index { // also if the awaited entry was truncated
		d.awaited = end
	}
	if in.Applied >= d.awaited.index {
		d.appliedAt = d.awaited.written
		d.awaited = end
	}
}

// grown returns how much of the log the latest snapshot may not cover.
func (d *disk) grown(written int64) uint64 { return uint64(max(written-d.coveredAt, 0)) }

// nextSnapshotBytes returns the space that the next snapshot needs, unless the state grows.
func (d *disk) nextSnapshotBytes(in *Input, state uint64) uint64 {
	switch {
	case in.Markers && !d.save.withData:
		return 0
	case in.Markers || in.Latest.IsMarker || in.Files.SnapshotBytes == 0:
		return state
	}
	return uint64(in.Files.SnapshotBytes)
}

// update computes the room, and the limit that follows from it.
func (d *disk) update(in *Input, state uint64) room {
	d.next = d.nextSnapshotBytes(in, state)
	f := &in.Files
	segment := uint64(f.NextBytes)

	r := room{bytes: d.logSpace, tight: in.Short}
	unmeasured := uint64(max(in.Files.SnapshotBytes-d.snapshotBytes, 0)) // a larger snapshot has replaced the measured one
	left := minus(d.snapshotSpace, unmeasured+d.next)
	if left > 0 {
		r.bytes = min(r.bytes, left)
	} else { // a smaller log would not help, and the estimate may be wrong
		r.tight = true
	}

	if !in.Releasing { // otherwise it would include the segments that the snapshot is about to free
		d.retained = minus(uint64(f.SegmentsBytes-f.SpareBytes-f.BacklogBytes), d.grown(f.Written))
		d.freedAt = d.coveredAt
	}
	r.bytes = minus(r.bytes, max(d.retained, slackSegments*segment))

	least := limitSegmentsMin * segment
	d.limit = max(r.bytes/roomPerLogByte, least)

	free := minus(d.snapshotSpace, unmeasured+uint64(f.SegmentsBytes-f.SpareBytes-f.BacklogBytes))
	r.fits = free >= d.next+in.EntryBytes
	r.ample = free >= d.next+in.EntryBytes+least

	// A snapshot that does not fit may do so once data is deleted, so deletions get most of the space that was kept for it.
	// If another program has taken the space, the log may already be larger than that, and must still take some.
	deletions := quarters(minus(d.logSpace, d.retained), deletionQuarters)
	deletions = max(deletions, min(d.emergencyLimit, d.grown(f.Written)+least))
	d.emergencyLimit = d.limit + d.limit/reserveDivisor
	if !r.fits {
		d.emergencyLimit = max(d.emergencyLimit, deletions)
	}
	return r
}

// beginsMeasurement reports whether a measurement is due, and notes that it begins.
func (d *disk) beginsMeasurement(in *Input) bool {
	m := &d.measurement
	if m.pending {
		return false
	}

	period := in.MeasurePeriod
	if in.Short {
		period = shortPeriod
	}
	step := max(int64(usualBytes(in)/measuresPerSnapshot), in.Files.NextBytes)
	if !d.stale && in.Now-m.at < period && in.Files.Written-m.written < step && in.Files.Discarded == m.discarded {
		return false
	}

	*m = measurement{
		pending:       true,
		at:            in.Now,
		written:       in.Files.Written,
		discarded:     in.Files.Discarded,
		logBytes:      uint64(in.Files.SegmentsBytes),
		snapshotBytes: in.Files.SnapshotBytes,
	}
	// A save that follows the previous one at once has hardly begun. Without this, the room could never grow again.
	if d.save.withData && !d.stale {
		m.unfinished = d.next + d.grown(in.Files.Written)
	}
	d.stale = false
	return true
}

// isFull reports whether the log will wait for space at the end of its segment.
func (d *disk) isFull(in *Input) bool {
	f := &in.Files
	available := d.logFree + uint64(f.SpareBytes+f.BacklogBytes)
	return f.Full || (d.logFree != 0 && !f.Preallocating && available < uint64(f.UnallocatedBytes))
}
