package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
)

// Persistent is a StateMachine that keeps its state on its own disk, such as a database. It resumes from there after a
// restart, and receives only the entries that it lacks.
//
// The log is compacted under a marker: a snapshot without data, which records that the state machine has synced. Snapshot
// is called only when a peer or a backup needs the data. The state machine's files are therefore as essential as the log.
//
// A batch is up to 128 calls to Apply, or a call to EntryApplier.ApplyEntries or to Restore. Commit ends it. Query,
// Snapshot and Sync are called only between batches. After a crash or a power loss, the state must be the one of some
// Commit that is not older than the last Sync. The only exception is Restore: from its beginning until the next Sync, a
// crash may also leave the state empty.
//
// Implement Anchored too, so that the replica can tell its own files from those of another history.
type Persistent interface {
	StateMachine

	// Applied returns the arguments of the Commit that the state comes from, or zeros if the state is empty. It is
	// called at startup. ok is false if this instance has no disk, as with a wrapper around an in-memory state machine;
	// Commit and Sync are then never called.
	Applied() (index, term uint64, ok bool)

	// Commit ends a batch whose last entry has the given index and term. A batch may have no commands. Both numbers must
	// be stored atomically with the state, but nothing has to reach the disk yet. An error halts the replica before it
	// answers any of the batch's clients.
	Commit(index, term uint64) error

	// Sync makes the latest Commit durable, even if an earlier process made it. An error halts the replica.
	Sync() error
}

// ErrStateLost means that the log was compacted under a marker, and that the state machine does not have the state that
// it had synced by then. Its files are missing or out of date, or it is not Persistent.
var ErrStateLost = errors.New("replica: the state machine has lost state that the log no longer holds")

// Resume sets Applied, Persistent and Anchor for sm, if it is a Persistent state machine with a disk.
func (o *Options) Resume(sm StateMachine) {
	if p, ok := sm.(Persistent); ok {
		if index, term, ok := p.Applied(); ok {
			o.Applied, o.Persistent = core.EntryID{Index: core.Index(index), Term: core.Term(term)}, true
		}
	}
	if a, ok := sm.(Anchored); ok && o.Persistent {
		cluster, digest := a.Anchor()
		o.Anchor = Anchor{core.ClusterID(cluster), digest}
	}
}

// markerData is what the storage holds for a marker. core.Snapshot.IsMarker recognizes its size and checksum.
const markerData = "seaworthy marker: the state machine has this snapshot on its own disk\n"

// backgroundSyncer is a Persistent state machine that can sync while it applies further entries, as kv.Machine can.
type backgroundSyncer interface {
	// StartSync begins a Sync, and returns a function that waits for its result. It returns nil if Sync must be called.
	StartSync() (wait func() error)
}

// markerSource writes a marker, which must not be stored before the state machine has synced.
type markerSource struct {
	awaitSync func() error // nil: it has synced already
}

// WriteTo implements io.WriterTo.
func (markerSource) WriteTo(w io.Writer) (int64, error) {
	n, err := io.WriteString(w, markerData)
	return int64(n), err
}

// awaitSync waits for the sync that a TaskSnapshot has left running, if there is one.
func (t *Task) awaitSync() error {
	if marker, ok := t.source.(markerSource); ok && marker.awaitSync != nil {
		return marker.awaitSync()
	}
	return nil
}

// persistence is what tasks need to know about a Persistent state machine. It does not change after startup.
type persistence struct {
	on      bool
	cluster core.ClusterID
	// ahead is the state machine's last entry if the log did not have it at startup, and otherwise zero. An entry is
	// applied once it is committed, which may be before it is durable locally. The core then starts from the snapshot,
	// but a marker cannot be restored. So the state stays as it is, and tasks skip what it already includes.
	ahead position
	// evicted is set if the state machine has resumed at an entry that the storage did not load. Its anchor is then
	// checked when the next entry is fetched.
	evicted bool
}

// resume prepares a new replica for its state machine and its latest snapshot.
func (r *Replica) resume(cluster core.ClusterID, st *core.State) error {
	o, s := &r.options, &r.snapshots
	if st.Snapshot.IsMarker() && (!o.Persistent || o.Applied.Index < st.Snapshot.Index) {
		return fmt.Errorf("%w: it has applied entry %d, and had synced entry %d", ErrStateLost, o.Applied.Index, st.Snapshot.Index)
	}
	s.markers, s.everyBytes = o.Persistent && !o.SnapshotData, o.SnapshotBytes
	s.noteLatest(&st.Snapshot)
	r.persistence = persistence{on: o.Persistent, cluster: cluster}
	if o.Persistent && o.Applied.Index > r.handed {
		r.persistence.ahead = position{o.Applied, o.Anchor}
	}
	for i := range st.Entries {
		// Entries that are not applied again still count towards the next snapshot.
		if e := &st.Entries[i]; e.Index > s.latest && e.Index <= r.handed {
			s.bytes += e.Bytes()
		}
	}
	if st.Evicted != nil {
		r.persistence.evicted = o.Persistent && r.handed > st.Snapshot.Index && r.handed < st.Base.Index
		s.bytes += r.core.LogBytesAfter(s.latest) - r.core.LogBytesAfter(min(r.handed, st.Base.Index))
	}
	return nil
}

// Ahead returns the index of the last entry of a Persistent state machine that was ahead of the log at startup, and
// otherwise zero. Tasks with a lower Index find the state of that later entry.
func (r *Replica) Ahead() core.Index { return r.persistence.ahead.Index }

// skipApplied makes a TaskApply skip the entries that the state machine already has.
func (t *Task) skipApplied() error {
	ahead := t.persistence.ahead
	if ahead.Index < t.Entries[0].Index {
		return nil
	}
	t.skipped = int(min(ahead.Index, t.Index) - t.Entries[0].Index + 1)
	if len(t.waiters) > 0 && t.waiters[0].entry < t.skipped { // it was proposed since this replica started
		return ahead.checkCommitted(t.Entries[t.waiters[0].entry].Index - 1)
	}
	last := &t.Entries[t.skipped-1]
	return ahead.check(last.EntryID, last.Digest)
}

// Skipped reports whether a TaskApply or a TaskRestore leaves the state machine alone, because it is further ahead; see
// Replica.Ahead.
func (t *Task) Skipped() bool {
	return t.persistence.ahead.Index != 0 && t.Index <= t.persistence.ahead.Index
}

// batchEntriesMax bounds a batch, because a state machine may hold its changes in memory until Commit.
const batchEntriesMax = 128

// commitBefore ends a batch before the entry at position i of a TaskApply, if the batch is full.
func (t *Task) commitBefore(sm StateMachine, i int) error {
	if !t.persistence.on || i == t.skipped || (i-t.skipped)%threshold.Count(t.shift, batchEntriesMax) != 0 {
		return nil
	}
	if err := Failure(sm); err != nil {
		return err
	}
	return t.commit(sm, t.Entries[i-1].EntryID, t.Entries[i-1].Digest)
}

// commitLast ends the last batch of a task.
func (t *Task) commitLast(sm StateMachine) error {
	switch {
	case !t.persistence.on || t.Skipped():
	case t.Kind == TaskApply:
		last := &t.Entries[len(t.Entries)-1]
		return t.commit(sm, last.EntryID, last.Digest)
	case t.Kind == TaskRestore:
		return t.commit(sm, t.Snapshot.EntryID, t.Snapshot.Digest)
	}
	return nil
}

func (t *Task) commit(sm StateMachine, last core.EntryID, digest uint64) error {
	return Commit(sm.(Persistent), last, Anchor{t.persistence.cluster, digest})
}

// takesMarker reports whether a TaskSnapshot takes a marker. A snapshot with data is at the last applied entry, t.Index. A marker
// is one entry earlier, so that a snapshot with data can replace it without waiting for another entry.
func (t *Task) takesMarker() bool { return isMarkerIndex(t.Snapshot.Index, t.Index) }

// snapshot runs a TaskSnapshot.
func (t *Task) snapshot(sm StateMachine) error {
	marker := t.takesMarker()
	if syncer, ok := sm.(backgroundSyncer); ok && t.persistence.on && marker {
		if wait := syncer.StartSync(); wait != nil {
			t.source = markerSource{wait}
			return nil
		}
	}

	if t.persistence.on {
		if err := sm.(Persistent).Sync(); err != nil {
			return err
		}
	}
	if marker {
		t.source = markerSource{}
		return nil
	}
	t.source = sm.Snapshot()
	_, t.fallible = sm.(Fallible)
	return nil
}
