package server

import (
	"log/slog"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
	"github.com/seaworthy-raft/seaworthy/server/internal/pacing"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/wal"
)

const (
	// measurePeriod is the time between two measurements of the free space, which other programs may take.
	measurePeriod = time.Second
	// saveDelayMax is how long a save waits for the log to give up space. The log may itself be waiting for some.
	saveDelayMax = time.Second
)

// space decides when snapshots are taken, and how much memory and disk space the log may use. Package logspace has the
// policy; this part supplies its inputs, and carries out its decisions.
type space struct {
	*raftState
	markers    bool // most snapshots have no data; see replica.Persistent
	dropsStart bool // see serverenv.Env.SnapshotDropsStart
	seat       *serverenv.Seat
	logger     *slog.Logger
	shortages  *shortage.Tracker
	pacer      *pacing.Pacer

	lifetime  *lifetime
	published *published
	tuning    *tuner
	readers   *snapshotReaders
	disk      *disk
	machine   *machine
	outputs   *outputs

	policy     *logspace.Policy
	decision   logspace.Decision // the latest
	stateBytes uint64            // the size of the state at that time
	grown      uint64            // the bytes of entries and of files that the log has gained since then
	changed    core.Index        // see logspace.Input.Changed
	latest     logspace.Snapshot
	files      wal.Usage // as the disk goroutine has last reported it

	// The Seq of the write that publishes a snapshot, until it is complete, and of the latest that frees space.
	publishing, releasing uint64
	publishingIndex       core.Index // of that snapshot

	// heldSave is a task that waits until the space that it may need has been returned, or nil.
	heldSave *replica.Task
	heldAt   time.Duration
	awaited  bool // a caller waits for a snapshot

	trimming      bool // the disk goroutine has an order
	removalFailed bool
}

func spaceSettings(id core.ReplicaID, t *Tuning, seat *serverenv.Seat, markers bool, limits *core.Limits) logspace.Settings {
	return logspace.Settings{
		ID:            id,
		SnapshotBytes: seat.LogOnDisk(t.SnapshotBytes),
		MemoryBytes:   seat.LogMemory(t.LogMemoryBytes),
		MemoryPercent: t.LogMemoryPercent,
		Interval:      t.SnapshotInterval,
		TrailingBytes: limits.TrailingBytes,
		Markers:       markers,
		MeasurePeriod: seat.Idle(measurePeriod),
	}
}

// begin precedes the first iteration, and the disk goroutine.
func (s *space) begin(files wal.Usage) {
	s.noteLatest()
	s.files = files
	s.changed = s.replica.Core().Status().Last.Index // a persistent state machine does not apply these entries again
	s.policy = logspace.New(new(s.input()))
}

// noteLatest is called when the latest snapshot has changed.
func (s *space) noteLatest() {
	latest := s.replica.Core().Snapshot()
	s.latest = logspace.Snapshot{Index: latest.Index, Bytes: latest.Size, IsMarker: latest.IsMarker()}
}

func (s *space) input() logspace.Input {
	settings := s.replica.Settings()
	in := logspace.Input{
		Now:          s.now,
		Settings:     spaceSettings(s.id, s.tuning.load(), s.seat, s.markers, &settings.Limits),
		Latest:       s.latest,
		Applied:      s.seen.Applied,
		Commit:       s.seen.Commit,
		Last:         s.seen.Last.Index,
		Changed:      s.changed,
		StateBytes:   s.machine.stateBytes.Load(),
		EntryBytes:   s.replica.Core().LogBytesAfter(s.latest.Index),
		Files:        s.files,
		Releasing:    s.isReleasing(),
		Trimming:     s.trimming,
		Short:        s.shortages.Any() || s.seat.DiskIsShort(),
		SendsBoth:    s.markerWouldEndTransfer(),
		DataIsUnused: s.dataIsUnused(),
		Awaited:      s.awaited,
	}
	in.Fetches = s.replica.Fetches()
	return in
}

// needsDecision reports whether manage must run now, because the latest decision no longer holds.
func (s *space) needsDecision() bool {
	state := s.machine.stateBytes.Load()
	resized := max(state, s.stateBytes) - min(state, s.stateBytes)
	return max(s.grown, resized) >= s.decision.SlackBytes || s.isReleasing() || s.heldSave != nil
}

// manage makes a decision, and carries it out.
func (s *space) manage() {
	in := s.input()
	s.decision = s.policy.Step(&in)
	s.grown = 0
	s.stateBytes = in.StateBytes
	d := &s.decision

	s.shortages.Set(shortage.Segment, d.Full)
	if s.shortages.Any() {
		s.seat.NoteShortage()
	}
	s.seat.NoteLogPressure(d.Pressed)
	s.retain()

	if d.Trim {
		s.trimming = true
		s.disk.orderTrim(s.outputs.logWrites.Begun)
	}
	if d.DropsOlder {
		s.dropOlderSnapshots()
	}
	if d.PacesSave {
		s.pacer.Allow(s.seen.Applied)
	} else {
		s.pacer.Hurry()
	}
	if !d.HoldsSave || s.now-s.heldAt >= saveDelayMax {
		s.startSave()
	}
	if d.Measure {
		s.lifetime.running.Go(s.disk.measureSpace)
	}

	if d.SnapshotAll {
		s.replica.RequestSnapshot(replica.SnapshotRequest{})
	}
	if d.FitsAgain && s.savesFail() {
		s.replica.RequestSnapshot(replica.SnapshotRequest{Index: s.latest.Index + 1, Urgent: true})
	}
	if d.Snapshot { // one that is in progress suffices
		s.replica.RequestSnapshot(replica.SnapshotRequest{Index: s.latest.Index + 1})
	}
}

// retain keeps the entries in memory, and the backlog, within the bounds of the latest decision.
func (s *space) retain() {
	s.replica.SetRetention(replica.Retention{MemoryBytes: s.decision.ResidentBytes, BacklogBytes: s.decision.BacklogBytes})
}

func (s *space) isReleasing() bool { return s.releasing > s.outputs.logWrites.Ended }

func (s *space) savesFail() bool { return s.replica.SnapshotErr(false) != nil }

// reclaim has the space of the log up to an index returned soon; see logspace.Policy.Reclaim.
func (s *space) reclaim(upTo core.Index) { s.policy.Reclaim(upTo) }

// dropOlderSnapshots frees the snapshots that a follower or a backup still reads, except for the latest.
func (s *space) dropOlderSnapshots() {
	latest := s.latest.Index
	for _, f := range s.readers.takeBefore(latest) {
		s.logger.InfoContext(cause.SnapshotGivenUp.Context(),
			"the disk has no space to keep the snapshot that a backup is reading; that backup fails", "index", f.index)
		s.lifetime.running.Go(func() { _ = f.Close() }) // it was only read
	}

	var older core.Snapshot
	s.replica.Core().Peers(func(p *core.Progress) {
		if p.State == core.ProgressSnapshot && p.Stream.ID.Index < latest {
			older = core.Snapshot{EntryID: p.Stream.ID, Size: p.Stream.Size, Checksum: p.Stream.Checksum}
		}
	})
	if !older.IsZero() {
		s.logger.InfoContext(cause.SnapshotGivenUp.Context(), "the disk has no space to keep the snapshot that a follower is "+
			"receiving; that follower starts again with the latest", "index", older.Index)
		s.replica.ChunkFailed(&older, errSnapshotGivenUp)
	}
}

// noteApply is called before a task that applies entries joins the state machine's queue.
func (s *space) noteApply(t *replica.Task) {
	for _, e := range slices.Backward(t.Entries) {
		if e.Kind != core.EntryNoop {
			s.changed = max(s.changed, e.Index)
			return
		}
	}
}

// noteSnapshot is called before a task that takes a snapshot joins the state machine's queue.
func (s *space) noteSnapshot(t *replica.Task) {
	withData := t.Snapshot.Index == t.Index // a marker leaves out the last entry
	s.policy.NoteSave(t.Snapshot.Index, withData)
}

// holdSave takes over a task that saves a snapshot, until manage finds room for it.
func (s *space) holdSave(t *replica.Task) {
	s.heldSave = t
	s.heldAt = s.now
}

func (s *space) startSave() {
	if s.heldSave != nil {
		s.machine.save(s.heldSave)
		s.heldSave = nil
	}
}

// noteAwaited says whether a caller waits for a snapshot.
func (s *space) noteAwaited(awaited bool) { s.awaited = awaited }

func (s *space) noteSaveEnded() { s.policy.NoteSaveEnded() }

// noteUsage takes the log's use of the disk. trimmed says that the disk goroutine has carried out its order.
func (s *space) noteUsage(files *wal.Usage, trimmed bool) {
	s.grown += uint64(max(files.Written-s.files.Written, 0))
	s.files = *files
	s.trimming = s.trimming && !trimmed
}

// noteFree takes the result of disk.measureSpace.
func (s *space) noteFree(free *freeSpace) {
	s.policy.NoteFree(uint64(free.log), uint64(free.snapshots))
	s.disk.noteFree(free, s.files.Full || s.files.Preallocating)

	if free.removalErr != nil && !s.removalFailed {
		s.logger.WarnContext(cause.FileNotWritten.Context(), "cannot remove an obsolete file of the log; the replica "+
			"keeps trying", "error", free.removalErr)
	}
	s.removalFailed = free.removalErr != nil
}

// noteSubmitted follows the growth of the log, and the writes that replace snapshots.
func (s *space) noteSubmitted(w *replica.Write) {
	for i := range w.Entries {
		s.grown += w.Entries[i].Bytes()
	}
	if w.PublishSet || w.Compact != 0 || w.Reset || len(w.Released) > 0 {
		s.releasing = w.Seq
	}
	if w.PublishSet {
		s.publishing = w.Seq
		s.publishingIndex = w.Publish.Index
		s.policy.NotePublished()
	}
}

// complete reports durable writes. If one of them publishes a snapshot, the core compacts its log. The limits that
// say how much it keeps are changed for that moment: raised for a follower that is catching up, or lowered if space is short.
func (s *space) complete(seq uint64, err error) {
	if s.publishing != 0 && seq >= s.publishing {
		s.publishing = 0
		usual := s.replica.Settings()
		changed := usual
		changed.Limits.TrailingBytes = s.trailingBytes(usual.Limits.TrailingBytes)
		if s.decision.CompactsAll {
			changed.Limits.TrailingBytes = 0
			changed.Limits.UnappliedBytes = 1 // the core keeps as much for a follower that receives a snapshot
		}
		if changed.Limits != usual.Limits {
			_ = s.replica.Configure(changed) // both are valid, and the loop notices a halt
			defer s.replica.Configure(usual)
		}
	}
	s.replica.Completed(seq, err)
}

// trailingBytes returns how much of the log before the new snapshot is kept. usual is the configured amount.
func (s *space) trailingBytes(usual uint64) uint64 {
	needed := s.neededByFollowers()
	kept := max(usual, needed)

	c := s.replica.Core()
	afterFirst := c.BytesAfter(1) - c.BytesAfter(s.publishingIndex)
	keepsFirst := c.BytesAfter(0) > c.BytesAfter(1) && kept > afterFirst
	if s.dropsStart && keepsFirst {
		return min(needed, afterFirst)
	}
	return kept
}

// neededByFollowers returns how much of the log before the new snapshot the responsive followers still need.
func (s *space) neededByFollowers() (bytes uint64) {
	c, published := s.replica.Core(), s.publishingIndex
	c.Peers(func(p *core.Progress) {
		has := p.Match
		switch {
		case p.ID == s.id || p.Lost || s.isQuiet(p):
			return
		case p.State == core.ProgressSnapshot:
			has = p.Stream.ID.Index
		case p.State == core.ProgressProbe:
			has = p.Next - 1
		}

		needs := c.BytesAfter(min(has, published)) - c.BytesAfter(published)
		allSent := p.State == core.ProgressReplicate && p.Next > published
		if needs <= s.policy.ShareBytes() {
			bytes = max(bytes, needs)
		} else if !s.replica.Fetches() && !allSent {
			s.logger.Warn("a follower lags by more than the log in memory, and will need a snapshot; if this repeats, "+
				"allow the log more memory or reduce the write rate", "peer", p.ID, "bytes", needs)
		}
	})
	return bytes
}

// dataIsUnused reports whether a marker may replace the latest snapshot. Its data takes disk space, and each start would
// verify it.
func (s *space) dataIsUnused() bool {
	c, latest := s.replica.Core(), &s.latest
	if !s.markers || s.seen.Applied <= latest.Index+1 || s.tuning.load().RetainSnapshots > 0 {
		return false
	}
	spent := latest.Index != 0 && !latest.IsMarker
	if spent && s.seen.Role == core.RoleLeader {
		c.Peers(func(p *core.Progress) {
			spent = spent && ((p.State != core.ProgressSnapshot && p.Match > latest.Index) || s.isQuiet(p))
		})
	}
	return spent
}

// markerWouldEndTransfer reports whether a peer is receiving the latest snapshot, and would lose it to a marker. The core
// keeps only one older snapshot, and another peer may be receiving that, or may be stuck on it with a full disk. Markers
// are so frequent that each new transfer of a large state would end in the same way.
func (s *space) markerWouldEndTransfer() bool {
	if !s.markers || s.seen.Role != core.RoleLeader {
		return false
	}

	latest := &s.latest
	var sendsLatest, sendsOlder bool
	s.replica.Core().Peers(func(p *core.Progress) {
		switch {
		case p.State != core.ProgressSnapshot:
		case p.Stream.ID.Index == latest.Index:
			sendsLatest = true
		default:
			sendsOlder = true
		}
	})
	return sendsLatest && sendsOlder && !latest.IsMarker
}

// takesSnapshots reports whether the chunks of a leader's snapshot are accepted now. The leader repeats those that are not.
func (s *space) takesSnapshots() bool {
	return s.disk.takesSnapshots() && s.outputs.restores < logspace.RestoresMax
}
