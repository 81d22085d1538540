package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Package logspace decides on snapshots and on the size of the log. This file supplies its inputs, and carries out its
// decisions.

// Sized is a state machine that knows its size. When the state has shrunk by a third, and by at least 8 MiB, the server
// takes a snapshot, which returns the disk space of the previous snapshot and of the log.
type Sized interface {
	replica.StateMachine
	// StateBytes estimates the size of the state. It is called after each batch of commands, and must be fast.
	StateBytes() uint64
}

const (
	// measurePeriod is the time between two measurements of the free space, which other programs may take.
	measurePeriod = time.Second
	// saveDelayMax is how long a save waits for the log to give up space. The log may itself be waiting for some.
	saveDelayMax = time.Second
)

// space is the loop's part of that.
type space struct {
	policy   *logspace.Policy
	decision logspace.Decision // the latest
	latest   logspace.Snapshot
	files    wal.Usage // as the disk goroutine has last reported it

	// The Seq of the write that publishes a snapshot, until it is complete, and of the latest that frees space.
	publishing, releasing uint64
	published             core.Index // of that snapshot

	// heldSave is a task that waits until the space that it may need has been returned, or nil.
	heldSave *replica.Task
	heldAt   time.Duration

	trimming      bool // the disk goroutine has an order
	removalFailed bool
}

// freeSpace is the result of a measurement, in bytes. Zero means that it is unknown.
type freeSpace struct {
	log, snapshots int64
	began          time.Time
	removalErr     error
}

func (s *Server) spaceSettings(limits *core.Limits) logspace.Settings {
	t := s.tuning.Load()
	return logspace.Settings{
		ID:            s.config.ID,
		SnapshotBytes: s.seat.LogOnDisk(t.SnapshotBytes),
		MemoryBytes:   s.seat.LogMemory(t.LogMemoryBytes),
		MemoryPercent: t.LogMemoryPercent,
		Interval:      t.SnapshotInterval,
		TrailingBytes: limits.TrailingBytes,
		Markers:       s.markers,
		MeasurePeriod: s.seat.Idle(measurePeriod),
	}
}

// beginSpace precedes the first iteration, and the disk goroutine.
func (l *loop) beginSpace() {
	l.noteLatest()
	l.space.files = l.s.storage.Usage()
	l.space.policy = logspace.New(new(l.spaceInput()))
}

// noteLatest is called when the latest snapshot has changed.
func (l *loop) noteLatest() {
	latest := l.replica.Core().Snapshot()
	l.space.latest = logspace.Snapshot{Index: latest.Index, Bytes: latest.Size, IsMarker: latest.IsMarker()}
	l.s.snapshotBytes.Store(int64(latest.Size))
}

func (l *loop) spaceInput() logspace.Input {
	s, p := l.s, &l.space
	settings := l.replica.Settings()
	in := logspace.Input{
		Now:          l.now,
		Settings:     s.spaceSettings(&settings.Limits),
		Latest:       p.latest,
		Applied:      l.seen.Applied,
		Commit:       l.seen.Commit,
		Last:         l.seen.Last.Index,
		StateBytes:   s.machine.stateBytes.Load(),
		EntryBytes:   l.replica.Core().LogBytesAfter(p.latest.Index),
		Files:        p.files,
		Releasing:    l.isReleasing(),
		Trimming:     p.trimming,
		Short:        s.shortages.Any() || s.seat.DiskIsShort(),
		SendsBoth:    l.markerWouldEndTransfer(),
		DataIsUnused: l.dataIsUnused(),
	}
	in.Fetches = l.replica.Fetches()
	return in
}

// manageSpace carries out the decisions of an iteration.
func (l *loop) manageSpace() {
	s, p := l.s, &l.space
	in := l.spaceInput()
	p.decision = p.policy.Step(&in)
	d := &p.decision

	s.shortages.Set(shortage.Segment, d.Full)
	if s.shortages.Any() {
		s.seat.NoteShortage()
	}
	s.seat.NoteLogPressure(d.Pressed)
	l.replica.SetRetention(replica.Retention{MemoryBytes: d.ResidentBytes, BacklogBytes: d.BacklogBytes})

	if d.Trim {
		p.trimming = true
		s.disk.orderTrim(l.fitness.writes.Begun)
	}
	if d.DropsOlder {
		l.dropOlderSnapshots()
	}
	if !d.HoldsSave || l.now-p.heldAt >= saveDelayMax {
		l.startSave()
	}
	if d.Measure {
		s.running.Go(s.measureSpace)
	}

	if d.SnapshotAll {
		l.replica.RequestSnapshot(replica.SnapshotRequest{})
	}
	if d.FitsAgain && l.savesFail() {
		l.replica.RequestSnapshot(replica.SnapshotRequest{Index: p.latest.Index + 1, Urgent: true})
	}
	if d.Snapshot { // one that is in progress suffices
		l.replica.RequestSnapshot(replica.SnapshotRequest{Index: p.latest.Index + 1})
	}
}

func (l *loop) isReleasing() bool { return l.space.releasing > l.fitness.writes.Ended }

// dropOlderSnapshots frees the snapshots that a follower or a backup still reads, except for the latest.
func (l *loop) dropOlderSnapshots() {
	s, latest := l.s, l.space.latest.Index
	for _, f := range s.readers.takeBefore(latest) {
		s.logger.Info("the disk has no space to keep the snapshot that a backup is reading; that backup fails", "index", f.index)
		s.running.Go(func() { _ = f.Close() }) // it was only read
	}

	var older core.Snapshot
	l.replica.Core().Peers(func(p *progress.Progress) {
		if p.State == progress.Snapshot && p.Stream.ID.Index < latest {
			older = core.Snapshot{EntryID: p.Stream.ID, Size: p.Stream.Size, Checksum: p.Stream.Checksum}
		}
	})
	if !older.IsZero() {
		s.logger.Info("the disk has no space to keep the snapshot that a follower is receiving; that follower starts again "+
			"with the latest", "index", older.Index)
		l.replica.ChunkFailed(&older, errSnapshotGivenUp)
	}
}

func (l *loop) startSave() {
	if l.space.heldSave != nil {
		l.s.machine.save(l.space.heldSave)
		l.space.heldSave = nil
	}
}

// measureSpace has a goroutine of its own, because removing a large file takes long, and a volume may hang.
func (s *Server) measureSpace() {
	free := freeSpace{began: time.Now()}
	free.removalErr = s.storage.RemoveObsolete()

	log, snapshots := s.dir.Volumes()
	free.log = system.At(log).DiskFree(log)
	free.snapshots = free.log
	if snapshots != log {
		free.snapshots = system.At(snapshots).DiskFree(snapshots)
	}
	s.inbox.measured(&free)
}

// noteFree takes the result of measureSpace.
func (l *loop) noteFree(free *freeSpace) {
	s, p := l.s, &l.space
	p.policy.NoteFree(uint64(free.log), uint64(free.snapshots))
	s.disk.gate.NoteFree(free.snapshots, free.began)
	if p.files.Full || p.files.Preallocating {
		s.disk.queue.wake() // see disk.tidy
	}

	if free.removalErr != nil && !p.removalFailed {
		s.logger.WarnContext(cause.FileNotWritten.Context(), "cannot remove an obsolete file of the log; the replica "+
			"keeps trying", "error", free.removalErr)
	}
	p.removalFailed = free.removalErr != nil
}

// noteSubmitted follows the writes that replace snapshots.
func (p *space) noteSubmitted(w *replica.Write) {
	if w.PublishSet || w.Compact != 0 || w.Reset || len(w.Released) > 0 {
		p.releasing = w.Seq
	}
	if w.PublishSet {
		p.publishing = w.Seq
		p.published = w.Publish.Index
		p.policy.NotePublished()
	}
}

// complete reports durable writes. If one of them publishes a snapshot, the core compacts its log. The limits that
// say how much it keeps are changed for that moment: raised for a follower that is catching up, or lowered if space is short.
func (l *loop) complete(seq uint64, err error) {
	p := &l.space
	if p.publishing != 0 && seq >= p.publishing {
		p.publishing = 0
		usual := l.replica.Settings()
		changed := usual
		changed.Limits.TrailingBytes = max(usual.Limits.TrailingBytes, l.neededByFollowers())
		if p.decision.CompactsAll {
			changed.Limits.TrailingBytes = 0
			changed.Limits.UnappliedBytes = 1 // the core keeps as much for a follower that receives a snapshot
		}
		if changed.Limits != usual.Limits {
			_ = l.replica.Configure(changed) // both are valid, and the loop notices a halt
			defer l.replica.Configure(usual)
		}
	}
	l.replica.Completed(seq, err)
}

// neededByFollowers returns how much of the log before the new snapshot the responsive followers still need.
func (l *loop) neededByFollowers() (bytes uint64) {
	c, published := l.replica.Core(), l.space.published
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

		needs := c.BytesAfter(min(has, published)) - c.BytesAfter(published)
		if needs <= l.space.policy.ShareBytes() {
			bytes = max(bytes, needs)
		} else if !l.replica.Fetches() {
			l.s.logger.Warn("a follower lags by more than the log in memory, and will need a snapshot; if this repeats, "+
				"allow the log more memory or reduce the write rate", "peer", p.ID, "bytes", needs)
		}
	})
	return bytes
}
