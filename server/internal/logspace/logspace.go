// Package logspace decides how much memory and disk space a replica's log takes. It has no clock and does no I/O: the
// server reports sizes and measurements, and carries out the decisions.
//
// The policy is this. A snapshot is due when the log since the last one has reached its usual size, or the size of a larger
// state, so that a byte of log costs about a byte of snapshot. Writes wait when the log is 2.5 times as large. Disk space
// overrides both. The room is the space that the log has or could get, without what the next snapshot needs. The log may
// take half of it, because the state may grow by as much as the log, and a snapshot is due at a quarter. Segments that wait
// for reuse, and the backlog for followers, may use what the log does not need yet, and are given up as soon as it does.
// So is an older snapshot that a follower or a backup is still reading.
//
// Writes therefore never stop for lack of space if two snapshots and six segments fit on the disk. That assumes that
// a batch of commands is much smaller than a segment, and adds no more than its own size to the state. A partly received
// snapshot comes on top. A follower must also take all entries up to its next possible snapshot, and those may not fit if
// its leader has a larger disk.
package logspace

import (
	"math"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// sizeMax caps the sizes that the application gives, so that small multiples of them cannot overflow.
const sizeMax = 1 << 58

// trimDivisor gives the part of the previous snapshot's size below which a new one returns the spare segments. The log
// follows the size of the state, so it would not reuse them all. A smaller change is not worth allocating them again.
const trimDivisor = 2

// unlimited is the room of a disk that cannot be measured.
const unlimited = math.MaxInt64

// Settings is the configuration of a replica, lowered to its share if it runs in a host of many groups.
type Settings struct {
	ID core.ReplicaID
	// These are server.Config's SnapshotBytes, LogMemoryBytes, LogMemoryPercent, SnapshotInterval and Limits.TrailingBytes.
	SnapshotBytes, MemoryBytes uint64
	MemoryPercent              uint32
	Interval                   time.Duration
	TrailingBytes              uint64
	// Markers means that a snapshot has data only if a follower or a backup needs it.
	Markers bool
	// Fetches means that entries can be read back from the disk, and so can leave memory.
	Fetches bool
	// MeasurePeriod is the time between two measurements of an idle replica's free space.
	MeasurePeriod time.Duration
}

// Snapshot describes the latest snapshot.
type Snapshot struct {
	Index core.Index
	// Bytes is its size before compression.
	Bytes    uint64
	IsMarker bool
}

// Input is the condition of a replica.
type Input struct {
	// Now never decreases.
	Now time.Duration
	Settings

	Latest Snapshot
	// Last is the index of the log's last entry.
	Applied, Commit, Last core.Index
	// Changed is the last entry that may have changed the state or the members. Later ones are no-ops.
	Changed core.Index
	// StateBytes is the state machine's own estimate of its size, or zero.
	StateBytes uint64
	// EntryBytes is the size of the entries after the latest snapshot, in memory or not.
	EntryBytes uint64

	// Files is the log's use of the disk. A storage of the application reports only Written.
	Files wal.Usage
	// Releasing is set while a write that replaces a snapshot or compacts the log is not complete.
	Releasing bool
	// Trimming is set until Files shows the result of the latest Decision.Trim.
	Trimming bool
	// Short is set while this replica, or another one in its host, cannot do something for lack of space.
	Short bool

	// SendsBoth is set if followers receive the latest snapshot and an older one. A marker would end the first transfer.
	SendsBoth bool
	// DataIsUnused is set if a marker could replace the latest snapshot, and neither a follower nor a backup needs it.
	DataIsUnused bool
	// Awaited is set while a caller waits for a snapshot.
	Awaited bool
}

// Decision says what the replica must do now.
type Decision struct {
	// Snapshot asks for any snapshot after the latest, and SnapshotAll for one of everything that has been applied.
	Snapshot, SnapshotAll bool
	// FitsAgain ends the delay after a failed save, because space has been freed.
	FitsAgain bool
	// HoldsSave asks a save to wait briefly, until the log has returned its obsolete space and a measurement has begun.
	HoldsSave bool
	// Pressed means that writes will soon wait, so that the snapshot should not wait for those of other groups.
	Pressed bool
	// PacesSave means that a save may take its time, because only the size of the log asks for it, and that is far from its limit.
	PacesSave bool

	// ResidentBytes bounds the applied entries in memory, and BacklogBytes the compacted ones on disk.
	ResidentBytes, BacklogBytes uint64
	// CompactsAll means that a compaction must keep no entries in the log for followers, who may still find them in the backlog.
	CompactsAll bool
	// DropsOlder ends the transfers and backups of snapshots before the latest, whose space a save needs.
	DropsOlder bool
	// Trim returns the segments that wait for reuse to the file system.
	Trim bool

	// Measure asks to remove the obsolete files, and then to pass the free space to Policy.NoteFree.
	Measure bool
	// Full means that the next segment does not fit.
	Full bool

	// SlackBytes is how much the entries and the files together may grow, or the size of the state may change, before the
	// next Step is due. It is zero while a snapshot is due, or space is short or being freed.
	SlackBytes uint64
}

// Policy holds what the decisions depend on beyond one Input.
type Policy struct {
	memory  memory
	disk    disk
	latest  Snapshot
	history history
}

// New returns the policy of a replica that has just started. The first Step must precede all other calls but Free.
func New(in *Input) *Policy {
	p := &Policy{latest: in.Latest}
	p.history.first = in.Latest.Index
	p.history.noteSnapshot(&in.Latest, in.Now)
	p.disk = disk{limit: unlimited, logSpace: unlimited, snapshotSpace: unlimited, stale: true}
	p.memory.update(in, p.stateBytes(in))
	return p
}

// Step returns the decisions for the current condition. It does not allocate.
func (p *Policy) Step(in *Input) Decision {
	if in.Latest.Index != p.latest.Index {
		p.noteSnapshot(in)
	}

	p.disk.followApplied(in)
	state := p.stateBytes(in)
	p.memory.update(in, state)
	room := p.disk.update(in, state)

	d := Decision{
		ResidentBytes: p.memory.resident(in),
		Full:          p.disk.isFull(in),
	}
	p.decideSnapshot(in, &d, room)
	p.decideRetention(in, &d, room, state)

	// A replaced snapshot would count as lost space, and trimmed segments would count twice.
	settled := !in.Releasing && !in.Trimming && !d.Trim
	d.Measure = settled && p.disk.beginsMeasurement(in)
	d.HoldsSave = !settled || p.disk.stale
	d.SlackBytes = p.slack(in, &d, room)
	return d
}

// slackDivisor gives the part of the smallest limit by which the log may grow between two steps.
const slackDivisor = 64

func (p *Policy) slack(in *Input, d *Decision, r room) uint64 {
	crowded := r.tight || d.Full || p.disk.grown(in.Files.Written) >= p.disk.limit/dueDivisor
	if crowded || d.Snapshot || d.SnapshotAll || d.HoldsSave {
		return 0
	}
	return min(p.memory.share(), usualBytes(in), p.disk.limit) / slackDivisor
}

func (p *Policy) noteSnapshot(in *Input) {
	if in.Latest.Bytes < p.latest.Bytes/trimDivisor { // the log will be smaller from now on
		p.history.trims = true
	}
	p.latest = in.Latest
	p.history.noteSnapshot(&in.Latest, in.Now)
	p.disk.noteSnapshot(in)
}

// stateBytes estimates the size of a snapshot with data, before compression.
func (p *Policy) stateBytes(in *Input) uint64 {
	if in.Markers && in.StateBytes != 0 { // the last snapshot with data may be old
		return min(in.StateBytes, sizeMax)
	}
	return p.history.dataBytes
}

// usualBytes returns how much the log on disk grows between the snapshots of a small state.
func usualBytes(in *Input) uint64 { return min(in.SnapshotBytes, sizeMax) }

// quarters returns n quarters of a size. It divides first, so that it cannot overflow.
func quarters(size, n uint64) uint64 { return size / 4 * n }

// minus returns a less b, or zero if b is larger.
func minus(a, b uint64) uint64 { return a - min(a, b) }
