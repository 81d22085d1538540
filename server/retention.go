package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

// Config.LogMemoryBytes is divided like this:
//
//	│ kept for lagging followers: 2/5 │ until a snapshot is due: 2/5 │ while it is being saved: 1/5 or more │
//
// If a snapshot takes so long that the log is full, proposals wait for it.
//
// If the storage can read entries back, as the write-ahead log can, applied entries beyond the first share leave memory.
// The log then grows with a large state, in the same proportions, so that a snapshot is due when the log is as large as
// the last one. backlog.go decides what stays on disk for followers.

const (
	logMemoryDefault = 160 << 20
	// residentBytesMax bounds the applied entries in memory, if they can be read back.
	residentBytesMax = 256 << 20
	// sizeMax caps sizes that the application gives, so that small multiples of them cannot overflow.
	sizeMax = 1 << 60
	// holdMax is how long a proposal waits for a snapshot before it is refused with ErrBusy.
	holdMax = fitness.HoldMax
	// smallCommandBytes is the size up to which a command may use the reserve while snapshots fail. Commands that delete
	// data are small, and may be what lets the next snapshot succeed.
	smallCommandBytes = 1 << 10
)

// Sized is a state machine that knows its size. When the state has shrunk by a third, and by at least 8 MiB, the server
// takes a snapshot, which returns the disk space of the previous snapshot and of the log.
type Sized interface {
	replica.StateMachine
	// StateBytes estimates the size of the state. It is called after each batch of commands, and must be fast.
	StateBytes() uint64
}

// shrinkBytesMin keeps a small state that grows and shrinks from causing a stream of snapshots.
const shrinkBytesMin = 8 << 20

// retention decides how much of the log to keep.
type retention struct {
	bytesMax   uint64
	first      core.Index    // the latest snapshot at startup
	snapshotAt time.Duration // the latest snapshot, or startup
	publishing uint64        // the Seq of the write that publishes a snapshot, or zero
	published  core.Index    // of that snapshot
	peakBytes  uint64        // the largest size of the state since it last caused a snapshot by shrinking
	shrunk     core.Index    // of that snapshot, until it is published
	idle       idleLog
	backups    int // the latest value of Config.RetainSnapshots

	dataBytes  uint64 // the size of the latest snapshot with data
	stateBytes uint64 // that, or with markers the size of a Sized state if it is larger; zero unless the replica fetches
	// cappedAt is the size that the log had when saves began to fail, or when the disk had no more space for the next
	// snapshot. The log then stops growing with the state. It is zero otherwise.
	cappedAt uint64
	lags     lags

	held      []*request // proposals that wait for memory, oldest first
	heldBytes uint64
	limitedAt time.Duration // when a follower last responded to an append whose commands it dropped
}

func (r *retention) share() uint64   { return r.bytesMax / 5 * 2 }
func (r *retention) reserve() uint64 { return r.bytesMax / 8 }

// resident returns how much of the log stays in memory after it is applied, if it can be read back.
func (r *retention) resident(limits *core.Limits) uint64 {
	return min(r.share(), residentBytesMax) + min(limits.TrailingBytes, sizeMax)
}

// excess returns by how much the state is larger than a share.
func (r *retention) excess() uint64 { return max(r.stateBytes, r.share()) - r.share() }

// retain tells the replica how much of the log to keep in memory and on disk. size is that of a Sized state machine.
func (l *loop) retain(size uint64) {
	r := &l.retention
	if !l.replica.Fetches() {
		return
	}

	r.stateBytes = r.dataBytes
	if l.s.markers {
		r.stateBytes = max(r.dataBytes, min(size, sizeMax))
	}
	// The state may have grown by as much as the log, and a capped log still grows by up to its limit in memory.
	recent := l.replica.Core().LogBytesAfter(l.seen.Snapshot.Index)
	if l.replica.SnapshotErr(false) == nil && !l.s.disk.room.lacks(r.stateBytes+recent, min(r.bytesMax, sizeMax)) {
		r.cappedAt = 0
	} else if r.cappedAt == 0 {
		r.cappedAt = recent
	}

	limits := l.replica.Settings().Limits
	l.replica.SetRetention(replica.Retention{MemoryBytes: r.resident(&limits), BacklogBytes: l.backlogBytes()})
}

// noteSnapshot records the size of the latest snapshot.
func (r *retention) noteSnapshot(latest *core.Snapshot) {
	r.cappedAt = 0
	if !latest.IsMarker() {
		r.dataBytes = latest.Size
	}
}

// maybeSnapshot requests a snapshot if the size of the log, Config.SnapshotInterval or a smaller state calls for one. The
// disk goroutine watches the log on disk.
func (l *loop) maybeSnapshot() {
	t := l.s.tuning.Load()
	l.noteRetention(t.RetainSnapshots)
	r, interval := &l.retention, t.SnapshotInterval
	size := l.s.machine.stateBytes.Load()
	r.bytesMax = max(l.s.seat.LogMemory(t.LogMemoryBytes), size/100*uint64(t.LogMemoryPercent))
	r.peakBytes = max(r.peakBytes, size)
	if r.peakBytes-size >= max(r.peakBytes/3, shrinkBytesMin) {
		r.peakBytes, r.shrunk = size, l.replica.RequestSnapshot(replica.SnapshotRequest{}).Index
	}
	l.retain(size)
	l.watchLags()

	postponed := l.markerWouldEndTransfer()
	l.s.disk.postponesMarker.Store(postponed)

	due := r.share()
	switch {
	case !l.s.markers: // a marker costs the same at any size
		due += r.excess()
	case postponed: // the log grows while the snapshot is saved, and again while it is sent
		due += 2 * r.excess()
	}
	if r.cappedAt != 0 { // before the log is full
		due = min(due, max(r.cappedAt+r.reserve(), r.share()))
	}
	pressed := due + r.reserve()
	if l.seen.Snapshot.Index == r.first {
		due -= l.s.headStart(due)
	}
	recent := l.replica.Core().LogBytesAfter(l.seen.Snapshot.Index)
	l.s.seat.NoteLogPressure(recent >= pressed)
	early := interval > 0 && l.now-r.snapshotAt >= interval || l.dataIsSpent() || l.logIsIdle(size)
	if recent >= due || early && !postponed {
		l.compact()
	}
}

// headStart returns how many bytes of log earlier than usual the first snapshot is due. Replicas would otherwise take all
// their snapshots at the same time, and no quorum could avoid the stall. The golden ratio spreads consecutive IDs evenly.
func (s *Server) headStart(usual uint64) uint64 {
	return usual / 128 * (uint64(s.config.ID-1) % 128 * 79 % 128)
}

// freeMemory returns how many more bytes of entries fit into the log, given an extra allowance. It is never zero unless
// a snapshot or an eviction can free some.
func (l *loop) freeMemory(extra uint64) uint64 {
	c, r := l.replica.Core(), &l.retention
	limit := r.bytesMax + extra
	if l.seen.Commit <= l.seen.Snapshot.Index || l.s.markers && l.seen.Commit == l.seen.Snapshot.Index+1 {
		return limit
	}

	all, resident := c.BytesAfter(0), c.BytesAfter(l.seen.Snapshot.Index)
	older := min(all-resident, r.share()) // core.Limits may keep more
	whole := limit + r.excess()/2*5
	if r.cappedAt != 0 {
		whole = min(whole, limit+max(r.cappedAt, r.share())-r.share())
	}
	free := whole - min(whole, c.LogBytesAfter(l.seen.Snapshot.Index)+older)
	evictable := min(l.seen.Applied, l.seen.Persisted)
	if r.excess() == 0 || l.seen.Commit <= evictable {
		return min(free, limit)
	}

	// The log may be larger than the memory, which then fills up only with entries that cannot be evicted yet.
	return min(free, limit-min(limit, c.BytesAfter(evictable)+min(r.share(), residentBytesMax)))
}

// admit returns the proposals, from earlier iterations or new ones, that may enter the log now. It holds or refuses the
// others.
func (l *loop) admit(proposals []*request) []*request {
	r := &l.retention
	if len(r.held) > 0 {
		proposals, r.held, r.heldBytes = slices.Concat(r.held, proposals), nil, 0
	}
	if len(proposals) == 0 || l.replica.Leader() != l.s.config.ID {
		return proposals
	}
	failing := l.replica.SnapshotErr(false) != nil
	free, reserve, used := l.freeMemory(0), l.freeMemory(r.reserve()), uint64(0)
	return slices.DeleteFunc(proposals, func(p *request) bool {
		if used < free || failing && used < reserve && len(p.data) <= smallCommandBytes {
			used += p.bytes()
			return false
		}
		if p.since == 0 {
			p.since = l.now
		}
		if failing || l.now-p.since >= holdMax || r.heldBytes >= r.reserve() {
			l.refusals.note(core.RefusedUnappliedFull, l.now)
			p.done(Result{}, &RefusedError{Reason: core.RefusedUnappliedFull})
		} else {
			r.held, r.heldBytes = append(r.held, p), r.heldBytes+p.bytes()
		}
		return true
	})
}

// limitEntries drops the commands of an append if a follower's log is full, and reports whether to deliver the rest.
// The leader answers each response by sending the commands again, so it gets only one per heartbeat interval.
func (l *loop) limitEntries(m *core.Message) (deliver bool) {
	a, r := &m.AppendEntries, &l.retention
	if len(a.Entries) == 0 || l.freeMemory(r.reserve()) > 0 {
		return true
	}
	n := slices.IndexFunc(a.Entries, func(e core.Entry) bool { return e.Kind == core.EntryCommand })
	if n < 0 {
		return true
	}
	if n == 0 && l.now-r.limitedAt < l.heartbeatInterval() {
		return false
	}
	clear(a.Entries[n:])
	a.Entries, r.limitedAt = a.Entries[:n], l.now
	return true
}

// complete reports durable writes. If one of them publishes a snapshot, the core compacts its log; TrailingBytes is
// raised for that moment, so that a follower that is catching up does not need another snapshot.
func (l *loop) complete(seq uint64, err error) {
	r := &l.retention
	if r.publishing != 0 && seq >= r.publishing {
		r.publishing = 0
		usual := l.replica.Settings()
		raised := usual
		if raised.Limits.TrailingBytes = l.neededByFollowers(); raised.Limits.TrailingBytes > usual.Limits.TrailingBytes {
			_ = l.replica.Configure(raised) // both are valid, and the loop notices a halt
			defer l.replica.Configure(usual)
		}
	}
	l.replica.Completed(seq, err)
}

// neededByFollowers returns how much of the log before the new snapshot the responsive followers still need.
func (l *loop) neededByFollowers() (bytes uint64) {
	c, r := l.replica.Core(), &l.retention
	c.Peers(func(p *progress.Progress) {
		has := p.Match
		switch {
		case p.ID == l.s.config.ID || p.Lost || p.QuietTicks >= 2*l.s.config.ElectionTicks:
			return
		case p.State == progress.Snapshot:
			has = p.Stream.ID.Index
		case p.State == progress.Probe:
			has = p.Next - 1
		}
		if needs := c.BytesAfter(min(has, r.published)) - c.BytesAfter(r.published); needs <= r.share() {
			bytes = max(bytes, needs)
		} else if !l.replica.Fetches() {
			l.s.logger.Warn("a follower lags by more than the log in memory, and will need a snapshot; if this repeats, "+
				"allow the log more memory or reduce the write rate", "peer", p.ID, "bytes", needs)
		}
	})
	return bytes
}
