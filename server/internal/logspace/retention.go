package logspace

import "github.com/seaworthy-raft/seaworthy/core"

// A leader keeps compacted entries on disk while a follower catches up. The follower falls behind by what is written while
// a snapshot is saved, sent and restored. If each of those is faster than the writes, that is less than three snapshots,
// plus less than one that was written before.
const backlogSnapshots = 4

const (
	// marginDivisor gives the part of disk.limit that stays free for the growth before the next decision. It applies to
	// a small disk, on which the usual size would leave no room for a backlog or for spare segments.
	marginDivisor = 4
	// retainedDivisor gives the part of disk.limit that compacted entries may take in the log. They reduce the room, so
	// more of them would bring snapshots ever closer together.
	retainedDivisor = 2
)

// RestoresMax bounds the snapshots that a follower has received and not yet restored. Each keeps its disk space, and takes
// the whole time of a restore although the next one has made it obsolete. Two let a transfer overlap with a restore.
const RestoresMax = 2

// backlogBytesMax returns the size of the backlog on a disk with ample space. Round trips, syncs and the fixed cost of a
// restore do not shrink with the state or with SnapshotBytes, so it is at least as large as the log in memory. It consists
// of whole segments, and would keep nothing if it were smaller than one.
func backlogBytesMax(in *Input, state uint64) uint64 {
	least := max(min(in.MemoryBytes, sizeMax), slackSegments*uint64(in.Files.NextBytes))
	return max(backlogSnapshots*max(state, usualBytes(in)), least)
}

// Reclaim asks for the space of the entries up to an index, as soon as a snapshot covers them.
func (p *Policy) Reclaim(index core.Index) {
	if index <= p.latest.Index {
		p.history.trims = true
		return
	}
	p.history.trimAt = max(p.history.trimAt, index)
}

// decideRetention sets BacklogBytes, CompactsAll, DropsOlder and Trim.
func (p *Policy) decideRetention(in *Input, d *Decision, r room, state uint64) {
	// The log and the state may each grow by the usual size before the next decision takes effect.
	usual := usualBytes(in)
	margin := min(usual, p.disk.limit/marginDivisor)
	optional := minus(r.bytes, roomPerLogByte*(p.disk.grown(in.Files.Written)+margin))
	if r.tight {
		optional = 0
	}

	// A backlog without its oldest entries is of no use to the follower that needs them.
	backlog := uint64(in.Files.BacklogBytes)
	if backlog <= optional {
		d.BacklogBytes = min(backlogBytesMax(in, state), optional)
	}

	h := &p.history
	if h.trimAt != 0 && in.Latest.Index+1 >= h.trimAt { // a marker leaves out the last entry
		h.trims = true
		h.trimAt = 0
	}
	if !in.Trimming {
		d.Trim = h.trims || backlog+uint64(in.Files.SpareBytes) > optional
		h.trims = false
	}

	d.DropsOlder = p.disk.save.withData && !r.ample

	// Small entries take whole blocks, so those that are kept for followers can take a hundred times their size on disk.
	d.CompactsAll = in.Fetches && p.disk.retained > p.disk.limit/retainedDivisor
}
