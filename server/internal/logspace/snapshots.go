package logspace

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// dueDivisor gives the part of disk.limit at which a snapshot is due. The rest takes the writes during the save.
	dueDivisor = 2
	// pressedQuarters is the part of disk.limit at which a snapshot stops waiting for those of other groups. Half of the
	// space for the writes during the save is gone by then.
	pressedQuarters = 3
	// pacedQuarters is the part of its due size up to which the log may grow while a save is paced. Writes wait at ten quarters.
	pacedQuarters = 5
	// paddingFactor is how many times the size of a large snapshot the log's files may reach. Each sync writes whole blocks.
	paddingFactor = 2
	// shrinkDivisor gives the part of its peak size that the state must lose to cause a snapshot. That snapshot then
	// writes at most two bytes for each one that was deleted.
	shrinkDivisor = 3
	// shrinkBytesMin keeps a small state that grows and shrinks from causing a stream of snapshots.
	shrinkBytesMin = 8 << 20
	// dataKeptFor is how long a snapshot with data stays the latest one, in case another follower or backup needs it.
	dataKeptFor = 5 * time.Second

	// With Settings.MemoryPercent, the log can be a good part of a replica's memory, and would stay so after the last write.
	// It is idle if it has grown by less than idleLogBytes in idleLogTime. A snapshot is then due at a log that is
	// idleLogFactor times smaller than usual.
	idleLogTime   = time.Second
	idleLogBytes  = 16 << 10
	idleLogFactor = 4
	// An idle log must also be worth the snapshot's cost: as large as the snapshot, or as the part of Input.StateBytes that
	// idleStateDivisor gives. The size of the previous snapshot alone would be too large for a state that has shrunk.
	idleStateDivisor = 2

	// A head start is a multiple of 1/staggerSteps of the usual size. Each further ID adds staggerStride steps, which is
	// staggerSteps divided by the golden ratio. It is odd, so that all steps are used before one repeats.
	staggerSteps  = 128
	staggerStride = 79
)

// history is what the policy remembers of earlier snapshots and sizes.
type history struct {
	first      core.Index    // the latest snapshot at startup
	snapshotAt time.Duration // the latest snapshot, or startup
	dataBytes  uint64        // the size of the latest snapshot with data

	lacked bool // the next snapshot did not fit at the previous step

	peakBytes uint64     // the largest size of the state since it last caused a snapshot by shrinking
	trims     bool       // the spare segments are to be returned
	trimAt    core.Index // likewise, once a snapshot covers this index; zero: none

	idleBytes uint64 // Input.EntryBytes at idleAt
	idleAt    time.Duration
}

func (h *history) noteSnapshot(latest *Snapshot, now time.Duration) {
	h.snapshotAt = now
	if !latest.IsMarker {
		h.dataBytes = min(latest.Bytes, sizeMax)
	}
}

// decideSnapshot sets Snapshot, SnapshotAll, FitsAgain, Pressed and PacesSave.
func (p *Policy) decideSnapshot(in *Input, d *Decision, r room) {
	entriesDue, filesDue := p.dueAt(in, r)
	grown := p.disk.grown(in.Files.Written)
	d.Pressed = in.EntryBytes >= entriesDue+p.memory.reserve() || grown >= quarters(p.disk.limit, pressedQuarters)
	if in.Latest.Index == p.history.first {
		entriesDue -= headStart(in.ID, entriesDue)
		filesDue -= headStart(in.ID, filesDue)
	}
	written := uint64(in.Files.Written - p.disk.publishedAt)
	large := in.EntryBytes >= entriesDue || written > filesDue

	// With markers, a snapshot has data only if a follower or a backup waits for it.
	overdue := in.EntryBytes >= quarters(entriesDue, pacedQuarters) || written >= quarters(filesDue, pacedQuarters) ||
		grown >= p.disk.limit/dueDivisor
	d.PacesSave = large && !overdue && !d.Pressed && !r.tight && !in.Awaited && !in.Markers

	// While the state machine works off a backlog, snapshots that free nothing would only slow it down.
	frees := p.disk.appliedAt > p.disk.coveredAt || in.Applied >= in.Commit
	large = large || (grown >= p.disk.limit/dueDivisor && frees)

	age := in.Now - p.history.snapshotAt
	idle := p.isIdle(in)
	// An idle leader appends no-ops to record the time. Snapshots of those would push the retained backups out.
	periodic := in.Interval > 0 && age >= in.Interval && in.Changed > in.Latest.Index
	convenient := idle || periodic || (in.DataIsUnused && age >= dataKeptFor)

	d.Snapshot = large || (convenient && !in.SendsBoth)
	d.FitsAgain = r.fits && p.history.lacked
	p.history.lacked = !r.fits
	d.SnapshotAll = p.hasShrunk(in)
}

// dueAt returns the size of the entries, and the growth of the files, at which a snapshot is due if the disk has the space.
func (p *Policy) dueAt(in *Input, r room) (entries, files uint64) {
	entries = p.memory.share()
	files = usualBytes(in)
	if r.tight || (in.Markers && !in.SendsBoth) { // a marker costs the same at any size
		return entries, files
	}

	entries += p.memory.excess
	if in.SendsBoth { // the log grows while the snapshot is saved, and again while it is sent
		entries += p.memory.excess
	}
	return entries, max(files, paddingFactor*min(in.Latest.Bytes, sizeMax))
}

// headStart returns how many bytes earlier than usual the first snapshot is due. Replicas would otherwise take all their
// snapshots at the same time, and no quorum could avoid the stall. The golden ratio spreads consecutive IDs evenly.
func headStart(id core.ReplicaID, usual uint64) uint64 {
	steps := uint64(id-1) % staggerSteps * staggerStride % staggerSteps
	return usual / staggerSteps * steps
}

// isIdle reports whether writes have paused, with enough log to be worth a snapshot.
func (p *Policy) isIdle(in *Input) bool {
	h := &p.history
	if in.MemoryPercent == 0 || in.Now-h.idleAt < idleLogTime {
		return false
	}

	before := h.idleBytes
	h.idleBytes = in.EntryBytes
	h.idleAt = in.Now
	worth := max(p.memory.share()/idleLogFactor, min(p.stateBytes(in), in.StateBytes/idleStateDivisor))
	return before >= worth && in.EntryBytes >= before && in.EntryBytes-before < idleLogBytes
}

// hasShrunk reports whether the state has lost a third of its size, so that a snapshot would return disk space.
func (p *Policy) hasShrunk(in *Input) bool {
	h := &p.history
	h.peakBytes = max(h.peakBytes, in.StateBytes)
	if h.peakBytes-in.StateBytes < max(h.peakBytes/shrinkDivisor, shrinkBytesMin) {
		return false
	}

	h.peakBytes = in.StateBytes
	p.Reclaim(in.Applied)
	return true
}
