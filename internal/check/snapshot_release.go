package check

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks PropertyReleased. A disk keeps each snapshot until a write releases it, so a replica that forgets to
// release one leaks a copy of the whole state. Of those older than its latest, which is Status.Snapshot, it may keep only
//
//   - those from which its state machine has yet to be restored, and
//   - as leader, one more, for as long as a peer is receiving it.
//
// For example, a leader is sending its snapshot up to 100 when it takes one up to 200. It may keep both. When the peer has
// all of the first, the leader must release it within a tick.

// A snapshotID identifies the bytes of a snapshot. The checksum is part of it because two replicas may write different bytes
// for the same entry.
type snapshotID struct {
	core.EntryID
	checksum uint64
}

func snapshotIDOf(s *core.Snapshot) snapshotID { return snapshotID{s.EntryID, s.Checksum} }

// storedSnapshots is what the writes of one process have told its disk to keep.
type storedSnapshots struct {
	// unreleased is in order of index. It starts with the snapshot on the disk, or with the zero snapshotID.
	unreleased []snapshotID
	// added is set if a snapshot was added in the current event. checkAfterEvent then calls checkSnapshotCount.
	added bool
	// receivedIndex is the index of the last snapshot that came from a leader. compaction.go reads it.
	// receivedBefore is its previous value, which returns if the storage discards that snapshot as damaged.
	receivedIndex, receivedBefore core.Index
	// restoring lists the snapshots of the unfinished restore tasks, in order.
	restoring []snapshotID

	// checkedAt is the tick of the last call of checkReleasedInTime. If that call found an unused snapshot, excusedIndex is
	// the index of the latest snapshot at that time. Otherwise it is zero.
	checkedAt    uint64
	excusedIndex core.Index
}

// newStoredSnapshots returns the state of a process that finds the snapshot s on its disk. It reuses the memory of old.
func newStoredSnapshots(old *storedSnapshots, s *core.Snapshot) storedSnapshots {
	return storedSnapshots{
		unreleased: append(old.unreleased[:0], snapshotIDOf(s)),
		restoring:  old.restoring[:0],
	}
}

// noteWrite records the snapshots that w adds and releases.
func (s *storedSnapshots) noteWrite(w *replica.Write) {
	switch {
	case w.PublishSet:
		s.add(&w.Publish)
	case w.ChunkSet && w.Chunk.Last:
		s.receivedBefore = s.receivedIndex
		s.receivedIndex = w.Chunk.Snapshot.Index
		s.add(&w.Chunk.Snapshot)
	}
	for k := range w.Released {
		s.remove(&w.Released[k])
	}
}

// noteFailed records that the storage has discarded a snapshot from a leader.
func (s *storedSnapshots) noteFailed(snapshot *core.Snapshot) {
	s.remove(snapshot)
	s.receivedIndex = s.receivedBefore
}

func (s *storedSnapshots) add(snapshot *core.Snapshot) {
	if n := len(s.unreleased); n > 0 && snapshot.Index <= s.unreleased[n-1].Index {
		return // a later snapshot has overtaken it, and the storage drops it without a release
	}
	s.unreleased = append(s.unreleased, snapshotIDOf(snapshot))
	s.added = true
}

func (s *storedSnapshots) remove(snapshot *core.Snapshot) {
	gone := snapshotIDOf(snapshot)
	s.unreleased = slices.DeleteFunc(s.unreleased, func(id snapshotID) bool { return id == gone })
}

func (s *storedSnapshots) noteRestoreBegun(snapshot *core.Snapshot) {
	s.restoring = append(s.restoring, snapshotIDOf(snapshot))
}

// noteRestoreDone records that the oldest restore task has finished, or was skipped.
func (s *storedSnapshots) noteRestoreDone() {
	if len(s.restoring) > 0 {
		s.restoring = slices.Delete(s.restoring, 0, 1)
	}
}

// checkSnapshotCount is called at the end of an event in which replica i has added a snapshot. It checks only how many
// are kept, because a leader has until its next tick to notice that no peer needs its older one.
func (c *Checker) checkSnapshotCount(i int) *violation {
	return c.checkOlderSnapshots(i, func(snapshotID) bool { return true })
}

// checkReleased checks that replica i keeps no snapshot that it does not use. At the end of a run, it is called without grace.
func (c *Checker) checkReleased(i int) *violation {
	return c.checkOlderSnapshots(i, func(id snapshotID) bool { return c.sendsSnapshot(i, id) })
}

// checkReleasedInTime is called for a leader once in each tick. It is checkReleased with one tick of grace: it reports a
// violation only if the previous call found one too, with the same latest snapshot.
func (c *Checker) checkReleasedInTime(i int, now uint64) *violation {
	r := &c.replicas[i]
	r.stored.checkedAt = now

	v := c.checkReleased(i)
	if v == nil {
		r.stored.excusedIndex = 0
		return nil
	}
	if r.stored.excusedIndex != r.st.Snapshot.Index {
		r.stored.excusedIndex = r.st.Snapshot.Index
		return c.excuse(exempt.ReleaseWithinTick)
	}
	return v
}

// checkOlderSnapshots checks the rule at the top of this file. inUse reports whether a peer is receiving a snapshot.
func (c *Checker) checkOlderSnapshots(i int, inUse func(snapshotID) bool) *violation {
	r := &c.replicas[i]

	allowed := 0
	if r.st.Role == core.RoleLeader {
		allowed = 1
	}
	for _, id := range r.stored.unreleased {
		older := id.Index != 0 && id.Index < r.st.Snapshot.Index
		if !older || slices.Contains(r.stored.restoring, id) {
			continue
		}
		if allowed == 0 || !inUse(id) {
			return c.violation(i, PropertyReleased,
				"it is %v, and its latest snapshot is %v, but it has not released %v",
				r.st.Role, r.st.Snapshot, id.EntryID)
		}
		allowed--
	}
	return nil
}

// sendsSnapshot reports whether replica i is sending that snapshot to a peer. The entry suffices to identify it here,
// because one disk keeps at most one snapshot for each index.
func (c *Checker) sendsSnapshot(i int, id snapshotID) bool {
	sends := false
	c.replicas[i].core.Peers(func(p *core.Progress) {
		if p.State == core.ProgressSnapshot && p.Stream.ID == id.EntryID {
			sends = true
		}
	})
	return sends
}
