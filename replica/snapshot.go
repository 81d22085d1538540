package replica

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// snapshots is what a replica knows about its snapshots. One that it takes itself goes through
// these stages:
//
//	TaskSnapshot   the state machine is cloned, in the order of the tasks
//	TaskSave       the clone is streamed to the disk, alongside everything else
//	Write.Publish  it becomes the latest, in the order of the writes
//	InputSnapshotTaken
//
// and one from a leader through these:
//
//	Write.Chunk ...             its chunks are kept, in order
//	InputSnapshotInstalled      the last one is durable, and the checksum is right
//	TaskRestore                 the state machine is replaced, in the order of the tasks
type snapshots struct {
	latest core.Index // of the latest durable snapshot
	taking bool       // this replica is taking one
	save   *Task      // the TaskSave that is with the host
	bytes  uint64     // of the entries handed over since the last snapshot
	// failures counts consecutive failed saves; after retryTicks more ticks the next snapshot
	// is taken.
	failures   uint32
	retryTicks uint64
	// later holds snapshots that the core released while a task to restore them was still outstanding.
	later []core.Snapshot

	persistence persistence
	wantData    bool // the next snapshot must not be a marker
}

// maybeTakeSnapshot takes a snapshot as of the last entry handed over, if enough bytes have
// been handed over since the last one.
func (r *Replica) maybeTakeSnapshot() {
	s := &r.snapshots
	if r.options.SnapshotBytes != 0 && s.bytes >= r.options.SnapshotBytes && !s.failed() {
		r.TakeSnapshot()
	}
}

// retryFactorMax bounds the time between a failed save and the next snapshot, in minimum
// election timeouts.
const retryFactorMax = 64

// failed reports whether the last snapshot could not be saved and a new one has not been begun.
func (s *snapshots) failed() bool { return s.failures > 0 && !s.taking }

// saveFailed schedules another snapshot after a save has failed. The delay doubles from one
// failure to the next, from 2 to 64 minimum election timeouts. The log stays as it is.
func (r *Replica) saveFailed(t *Task) {
	s := &r.snapshots
	s.taking = false
	factor := uint64(retryFactorMax)
	if s.failures < 5 {
		factor = 2 << s.failures
	}
	s.failures++
	s.retryTicks = factor * uint64(r.electionTicks)
	r.host.SaveFailed(fmt.Errorf("replica: snapshot %v not saved: %w", t.Snapshot.EntryID, t.err), s.retryTicks)
}

// tickSnapshots takes another snapshot when the delay after a failure is over. There may be
// nothing left to take, if a snapshot from the leader has replaced the state.
func (r *Replica) tickSnapshots(n uint32) {
	s := &r.snapshots
	if !s.failed() {
		if s.dataDue() {
			s.wantData = r.TakeSnapshot()
		}
		return
	}
	s.retryTicks -= min(s.retryTicks, uint64(n))
	if s.retryTicks == 0 && !r.TakeSnapshot() {
		s.failures = 0
	}
}

// TakeSnapshot starts a snapshot as of the last entry passed to the state machine, without waiting for
// Options.SnapshotBytes or for the retry after a failed save. It returns false if nothing has changed since the latest
// snapshot, a snapshot is already in progress, the replica has halted, or it is joining and has no configuration yet.
// For a Persistent state machine, the snapshot is a marker; see NextSnapshot and WantSnapshotData.
func (r *Replica) TakeSnapshot() bool {
	s := &r.snapshots
	// The last entry handed over is still in the core's log: only a snapshot at or beyond it
	// could have compacted it away.
	at := r.NextSnapshot()
	snapshot, known := r.core.SnapshotAt(at)
	if r.halted != nil || s.taking || at <= s.latest || !known || r.handed < r.Ahead() {
		return false
	}
	s.taking = true
	s.bytes = 0
	t := r.takeTask(TaskSnapshot)
	t.Snapshot = snapshot
	r.hand(t)
	return true
}

// handRestore hands over a task that replaces the state with the snapshot s.
func (r *Replica) handRestore(s *core.Snapshot) {
	t := r.takeTask(TaskRestore)
	t.Snapshot = *s
	r.handed = s.Index
	r.snapshots.bytes, r.snapshots.wantData = 0, false
	r.hand(t)
}

// snapshotStage moves a snapshot on when its task has been reported. It returns the task if
// that is finished, or nil if the task was handed over again for the next stage.
func (r *Replica) snapshotStage(t *Task) *Task {
	if r.halted != nil {
		_ = t.closeSource() // the replica has halted already
		return t
	}
	switch t.Kind {
	case TaskRestore:
		if t.err != nil {
			r.halt(HaltRestore, fmt.Errorf("snapshot %v: %w", t.Snapshot.EntryID, t.err))
			return t
		}
		r.releaseLater(&t.Snapshot)
	case TaskSnapshot:
		if t.err != nil {
			_ = t.closeSource()
			r.halt(HaltStateMachine, t.err)
			return t
		}
		t.Kind = TaskSave
		r.hand(t)
		return nil
	case TaskSave:
		if t.broken {
			r.halt(HaltStateMachine, fmt.Errorf("snapshot %v: %w", t.Snapshot.EntryID, t.err))
			return t
		}
		if t.err != nil {
			r.snapshots.wantData = false // whoever still needs the data asks again
			r.saveFailed(t)
			return t
		}
		r.snapshots.failures = 0
		w := r.takeWrite()
		w.PublishSet, w.Publish = true, t.Snapshot
		r.submit(w)
	}
	return t
}

// snapshotInput returns the core input that reports a durable write's effect on the snapshots. The kind is zero if
// there is none.
func (r *Replica) snapshotInput(w *Write) (core.InputKind, core.Snapshot) {
	s := &r.snapshots
	switch {
	case w.ChunkSet && w.Chunk.Last && w.SnapshotFailed:
		return core.InputSnapshotFailed, w.Chunk.Snapshot
	case w.ChunkSet && w.Chunk.Last:
		s.latest = max(s.latest, w.Chunk.Snapshot.Index)
		return core.InputSnapshotInstalled, w.Chunk.Snapshot
	case w.PublishSet:
		s.taking, s.wantData = false, s.wantData && w.Publish.IsMarker()
		if w.Publish.Index <= s.latest {
			// A later snapshot from the leader was durable first: storage has dropped this one.
			return 0, core.Snapshot{}
		}
		s.latest = w.Publish.Index
		return core.InputSnapshotTaken, w.Publish
	}
	return 0, core.Snapshot{}
}

// deferRelease reports whether the state machine still has to be restored from a released
// snapshot. If so, the snapshot is released after that.
func (r *Replica) deferRelease(s *core.Snapshot) bool {
	for i := range r.tasks.len() {
		if t := *r.tasks.at(i); t.Kind == TaskRestore && t.Snapshot.Same(s) {
			r.snapshots.later = append(r.snapshots.later, *s)
			return true
		}
	}
	return false
}

// releaseLater releases a snapshot that has been restored, if the core has released it in the
// meantime.
func (r *Replica) releaseLater(s *core.Snapshot) {
	// They are restored, and were released, in the same order.
	if later := r.snapshots.later; len(later) > 0 && later[0].Same(s) {
		r.snapshots.later = append(later[:0], later[1:]...)
		w := r.takeWrite()
		w.Released = append(w.Released, *s)
		r.submit(w)
	}
}
