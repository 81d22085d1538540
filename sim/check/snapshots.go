package check

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// A replica that takes too few or too many snapshots, compacts its log too little or too much, or keeps unneeded
// snapshots violates no safety property. Its memory and disk fill up, or it does useless work. These checks define when
// it must do what, in terms of what its host sees: tasks for the state machine, and writes.

// upkeep is what the checker knows of the snapshots and writes of one process.
type upkeep struct {
	// handed is the last entry that the state machine was given, and since is where it was when the last snapshot was
	// begun or restored.
	handed, since core.Index

	// The replica's own snapshot is in progress from the task that starts it until the replica knows that it is
	// published or could not be saved.
	underWay  bool
	own       core.Index // where the last one ends
	installed core.Index // where the last one from a leader ends
	published uint64     // the write that makes it the latest; zero: it is not saved yet
	durable   bool       // that write is durable
	due       bool       // a snapshot became due in this event, and none has been started since
	unpaced   bool       // see OnPersistent
	estimated bool       // it has started with evicted entries, whose size it knows only roughly, and has begun no snapshot since
	ahead     core.Index // where a persistent state machine has resumed
	asked     bool       // its host asks for one in this event

	// wanted is the highest index that its host has requested. requested is a request that is not met yet, and idleSince
	// the tick since which no snapshot has been in progress for it.
	wanted    core.Index
	requested replica.SnapshotRequest
	idleSince uint64

	// After a failed save, the next one is due at the tick retryAt, which is zero if none has failed. before is the
	// value of handed at the end of the previous event.
	failures uint32
	retryAt  uint64
	before   core.Index
	// forgetAt is the tick after an urgent request has ended that delay, or zero. If there is nothing to save by then, the
	// failures are forgotten, as at retryAt.
	forgetAt uint64
	// owed follows the snapshot that was the latest when a save failed. If there is nothing to save when the retry is due,
	// the retry comes with the next entry, unless a snapshot from the leader covers owed by then.
	owed core.Index

	// kept lists the snapshots that the disk must keep according to the replica's writes; the last is the latest.
	// restoring lists, in order, those that its state machine has yet to be restored from. stirred is set when the
	// latest one has changed.
	kept      []keptSnapshot
	restoring []keptSnapshot
	stirred   bool
	newest    core.Snapshot // the last of kept
	// As leader: the tick at which it last looked for an older snapshot that no peer is receiving, and its latest
	// snapshot if there was one then.
	lookedAt   uint64
	unneededAt core.Index

	hard core.HardState // as last written
	// unreadable is the highest index at which a fetch has failed.
	unreadable core.Index
	// keep and keepBytes are those of the last write.
	keep      core.Index
	keepBytes uint64
}

type keptSnapshot struct {
	core.EntryID
	checksum uint64
}

func keeps(s *core.Snapshot) keptSnapshot { return keptSnapshot{s.EntryID, s.Checksum} }

// newUpkeep returns the state at the start of a process: the storage has the latest snapshot, and the state machine may
// have kept its state.
func newUpkeep(old *upkeep, d *replica.Durable, applied core.Index) upkeep {
	return upkeep{handed: applied, since: d.Snapshot.Index, kept: append(old.kept[:0], keeps(&d.Snapshot)),
		restoring: old.restoring[:0], hard: d.HardState, newest: d.Snapshot}
}

// sizeUpTo is the size of all committed entries up to i.
func (c *Checker) sizeUpTo(i core.Index) uint64 { return c.sizes[min(i, core.Index(len(c.sizes)-1))] }

// checkTask: a replica begins a snapshot of its own for a reason, and only then.
func (c *Checker) checkTask(i int, t *replica.Task) *violation {
	u := &c.replicas[i].upkeep
	switch t.Kind {
	case replica.TaskApply:
		for k := range t.Entries {
			if e := &t.Entries[k]; e.Index == core.Index(len(c.sizes)) {
				c.sizes = append(c.sizes, c.sizes[e.Index-1]+e.Bytes())
			}
		}
		u.handed = t.Index
		limit := c.view.SnapshotBytes()
		u.due = u.due || (limit != 0 && !u.underWay && u.retryAt == 0 &&
			c.sizeUpTo(u.handed)-c.sizeUpTo(u.since) >= limit)
	case replica.TaskRestore:
		u.handed, u.since, u.due = t.Snapshot.Index, t.Snapshot.Index, false
		u.restoring = append(u.restoring, keeps(&t.Snapshot))
	case replica.TaskSnapshot:
		limit, size := c.view.SnapshotBytes(), c.sizeUpTo(u.handed)-c.sizeUpTo(u.since)
		due := (u.retryAt != 0 && c.view.Ticks(i) >= u.retryAt) || (u.retryAt == 0 && u.owed > c.replicas[i].st.Snapshot.Index)
		if !u.unpaced && !u.estimated && !u.asked && !due && u.wanted <= c.replicas[i].st.Snapshot.Index && (limit == 0 || size < limit) {
			return c.violation(i, PropertySnapshotPace,
				"it begins a snapshot up to entry %d, %d bytes after the last one; it was not requested, and SnapshotBytes is %d",
				t.Snapshot.Index, size, limit)
		}
		u.since, u.own, u.underWay, u.published, u.durable, u.due, u.retryAt = u.handed, t.Snapshot.Index, true, 0, false, false, 0
		u.estimated = false
		u.owed = 0
		c.forgetFailures(i)
		u.forgetAt = 0
	}
	return nil
}

// checkSubmit checks that a write contains something new. A commit index alone is not worth a write: it can go with the
// next one, and after a restart the leader supplies it. The exception is that a replica must not forget its own
// removal.
func (c *Checker) checkSubmit(i int, w *replica.Write) *violation {
	r := &c.replicas[i]
	u := &r.upkeep
	u.noteKept(w)
	old := u.hard
	if w.HardStateSet {
		u.hard = w.HardState
	}
	old.Commit = u.hard.Commit
	retains := w.Keep != u.keep || w.KeepBytes != u.keepBytes
	u.keep, u.keepBytes = w.Keep, w.KeepBytes
	if u.hard != old || w.ChangesLog() || retains || w.Fetch != nil {
		return nil
	}
	if conf := r.core.Configuration(); !spec.Has(&conf, r.id) {
		return nil
	}
	return c.violation(i, PropertyWritesHaveNews, "write %d has no news but the commit index %d", w.Seq, u.hard.Commit)
}

// noteKept notes which snapshots the disk has to keep after a write.
func (u *upkeep) noteKept(w *replica.Write) {
	s := (*core.Snapshot)(nil)
	switch {
	case w.PublishSet:
		s, u.published, u.failures = &w.Publish, w.Seq, 0
	case w.ChunkSet && w.Chunk.Last && !w.SnapshotFailed:
		s, u.installed = &w.Chunk.Snapshot, w.Chunk.Snapshot.Index
	}
	if s != nil && s.Index > u.kept[len(u.kept)-1].Index {
		u.kept, u.stirred, u.newest = append(u.kept, keeps(s)), true, *s
	}
	for k := range w.Released {
		u.forget(keeps(&w.Released[k]))
	}
}

func (u *upkeep) forget(gone keptSnapshot) {
	u.kept = slices.DeleteFunc(u.kept, func(s keptSnapshot) bool { return s == gone })
}

// noteCompleted records that the writes up to seq are durable, just before the replica is notified.
func (u *upkeep) noteCompleted(seq uint64) {
	u.durable = u.durable || (u.published != 0 && seq >= u.published)
}

// noteRestored: the state machine was restored from the first snapshot that it was given.
func (u *upkeep) noteRestored() {
	if len(u.restoring) > 0 {
		u.restoring = slices.Delete(u.restoring, 0, 1)
	}
}

// checkSaveFailed: after a failed save the next one comes after two election timeouts, and after twice as long with
// each further failure, up to 64.
func (c *Checker) checkSaveFailed(i int, ticks uint64) *violation {
	u := &c.replicas[i].upkeep
	least, most := c.view.ElectionTicks()
	factor := uint64(2) << min(u.failures, 5)
	u.failures++
	shortest, longest := factor*uint64(least), factor*uint64(most)
	u.requested = (replica.SnapshotRequest{})
	if u.unpaced { // markers and snapshots with data are delayed separately
		shortest, longest = 2*uint64(least), 64*uint64(most)
	}
	if ticks < shortest || ticks > longest {
		return c.violation(i, PropertySnapshotPace,
			"after %d failed saves it waits for %d ticks, want %d election timeouts", u.failures, ticks, factor)
	}
	u.underWay, u.retryAt, u.before = false, c.view.Ticks(i)+ticks, u.handed
	u.owed = c.replicas[i].core.Status().Snapshot.Index + 1
	return nil
}

// forgetFailures resets the count of failed saves, if replica i had nothing to save at the tick forgetAt.
func (c *Checker) forgetFailures(i int) {
	u := &c.replicas[i].upkeep
	if u.forgetAt != 0 && c.view.Ticks(i) >= u.forgetAt && u.before <= c.replicas[i].st.Snapshot.Index {
		u.forgetAt, u.failures = 0, 0
	}
}

// pending reports whether checkUpkeep has anything to look at.
func (u *upkeep) pending() bool {
	return u.durable || u.due || u.retryAt != 0 || u.forgetAt != 0 || u.stirred || u.requested.Index != 0
}

// checkRequested: a request stands until a snapshot meets it or a save fails, even if nothing else happens.
func (c *Checker) checkRequested(i int) *violation {
	r := &c.replicas[i]
	u, latest, now := &r.upkeep, &r.upkeep.newest, c.view.Ticks(i)
	switch q := u.requested; {
	case q.Index == 0 || q.MetBy(latest):
		u.requested = replica.SnapshotRequest{}
	case u.underWay || u.handed <= latest.Index || u.handed < u.ahead || !c.knowsMembers(i, q.Index):
		u.idleSince = now
	case !q.Urgent && now <= u.retryAt:
		u.idleSince = now
	case now > u.idleSince+1:
		return c.violation(i, PropertySnapshotPace, "it was asked for a snapshot up to entry %d (with data: %t), and has "+
			"begun none since tick %d", q.Index, q.Data, u.idleSince)
	}
	return nil
}

// checkUpkeep: a snapshot that was due in this event was begun, and one that is durable is the latest now.
func (c *Checker) checkUpkeep(i int) *violation {
	r := &c.replicas[i]
	u, latest := &r.upkeep, r.st.Snapshot.Index
	if u.durable {
		if latest < u.own {
			return c.violation(i, PropertySnapshotPace,
				"its snapshot up to entry %d is durable, but its latest one is %v", u.own, r.st.Snapshot)
		}
		u.underWay, u.durable, u.published, u.idleSince = false, false, 0, c.view.Ticks(i)
	}
	if v := c.checkRequested(i); v != nil {
		return v
	}
	if u.due {
		// There may be a later snapshot from the leader, or no members known yet.
		u.due = false
		if !u.unpaced && !u.estimated && u.handed > latest && c.knowsMembers(i, u.handed) {
			return c.violation(i, PropertySnapshotPace,
				"it has handed over %d bytes since its last snapshot, up to entry %d, and begins no other; SnapshotBytes is %d",
				c.sizeUpTo(u.handed)-c.sizeUpTo(u.since), u.handed, c.view.SnapshotBytes())
		}
	}
	if u.retryAt != 0 {
		if c.view.Ticks(i) >= u.retryAt {
			if !u.unpaced && u.before > latest && c.knowsMembers(i, u.before) {
				return c.violation(i, PropertySnapshotPace,
					"a save has failed, and at tick %d, when the next one was due, it begins none", u.retryAt)
			}
			u.retryAt, u.failures = 0, 0
		}
	}
	c.forgetFailures(i)
	u.before = u.handed
	if u.stirred {
		u.stirred = false
		return c.checkReleased(i, false)
	}
	return nil
}

// knowsMembers reports whether a snapshot of replica i up to entry j would have members. While the replica replays evicted
// entries, it does not know them.
func (c *Checker) knowsMembers(i int, j core.Index) bool {
	r := &c.replicas[i]
	if r.upkeep.handed < r.st.First && r.st.First > r.st.Snapshot.Index+1 {
		return false
	}
	p := r.configurations[0]
	for _, next := range r.configurations[1:] {
		if c.configurations[next].id.Index <= j {
			p = next
		}
	}
	return len(c.configurations[p].conf.Voters) > 0
}

// checkReleased checks that a replica keeps only its latest snapshot, one that it is being restored from, and, as
// leader, an older one that a peer is receiving. A leader may take until its next tick to see that the peer is done, so
// the last condition is enforced only if quiet is set.
func (c *Checker) checkReleased(i int, quiet bool) *violation {
	r := &c.replicas[i]
	u, older := &r.upkeep, 0
	for _, s := range u.kept {
		if s.Index == 0 || s.Index >= r.st.Snapshot.Index || slices.Contains(u.restoring, s) {
			continue
		}
		sent := !quiet
		if quiet {
			r.core.Peers(func(p *progress.Progress) { sent = sent || (p.State == progress.Snapshot && p.Stream.ID == s.EntryID) })
		}
		older++
		if r.st.Role != core.RoleLeader || older > 1 || !sent {
			return c.violation(i, PropertyReleased,
				"it is %v, and its latest snapshot is %v, but it has not released %v",
				r.st.Role, r.st.Snapshot, s.EntryID)
		}
	}
	return nil
}

// checkReleasedInTime is called for a leader once in each tick. An older snapshot that no peer was receiving at the
// previous call must be gone.
func (c *Checker) checkReleasedInTime(i int, now uint64) *violation {
	r := &c.replicas[i]
	u, v := &r.upkeep, c.checkReleased(i, true)
	before := u.unneededAt
	u.lookedAt, u.unneededAt = now, 0
	if v != nil {
		u.unneededAt = r.st.Snapshot.Index
	}
	if u.unneededAt != before {
		return nil
	}
	return v
}

// checkCompaction checks that, with its own snapshot, a replica drops the log that the snapshot covers, except for
// TrailingBytes and, up to UnappliedBytes, the entries after a snapshot that a peer is receiving. The log that it keeps
// must be within that limit, and would exceed it with one more entry.
func (c *Checker) checkCompaction(i int, st *core.Status) *violation {
	r := &c.replicas[i]
	if st.Snapshot.Index != r.upkeep.own || r.upkeep.own == r.upkeep.installed ||
		st.Snapshot.Index <= r.st.Snapshot.Index {
		return nil // it is the leader's, and replaces the log or leaves it as it is
	}
	end, limits := st.Snapshot.Index, r.core.Settings().Limits
	needed := end // after this a peer may need the entries
	r.core.Peers(func(p *progress.Progress) {
		if p.State == progress.Snapshot {
			needed = min(needed, p.Stream.ID.Index)
		}
	})
	most := limits.TrailingBytes
	if needed < end {
		most = max(most, min(limits.UnappliedBytes, c.sizeUpTo(end)-c.sizeUpTo(needed)))
	}
	base := st.First - 1
	if base > end {
		return nil // it has evicted more than that
	}
	if kept := c.sizeUpTo(end) - c.sizeUpTo(base); kept > most {
		return c.violation(i, PropertyCompaction,
			"with a snapshot up to entry %d it keeps the log after %d, which is %d bytes before the snapshot; want at most %d",
			end, base, kept, most)
	}
	if base < r.st.First {
		return nil // nothing was dropped
	}
	if kept := c.sizeUpTo(end) - c.sizeUpTo(base-1); kept <= most {
		return c.violation(i, PropertyCompaction,
			"with a snapshot up to entry %d it drops the log up to %d, but with that entry %d bytes before the snapshot would stay, of %d that are to be kept",
			end, base, kept, most)
	}
	return nil
}
