package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file checks PropertyTrueDurability: what a replica believes or records about a disk is true.
//
// A completion may arrive after the replica has overwritten what it covers. If the replica credits it to the new entries,
// nothing goes wrong unless it also counts them and then loses power. Likewise, a replica that forgets too early that it
// misses entries does harm only in a certain election. So the checker compares these beliefs with the disk at once.

// diskKnowledge is what one process has been told about its own disk and those of its peers.
type diskKnowledge struct {
	// submitted and completed are the numbers of its latest write, and of the latest that it knows to be durable.
	submitted, completed uint64

	boot core.Boot // as in its messages, or zero before the first
	// repaired is set once a leader has told it that it holds whatever it was missing.
	repaired bool
	// lost is set once a leader has told it that its disk was wiped or rolled back.
	lost bool

	// responseBoot and responseMatch are those of the latest AppendEntriesResponse that it has received.
	responseBoot  core.Boot
	responseMatch core.Index
}

// noteDiskNews records what the AppendEntries m tells replica i about its disk.
func (c *Checker) noteDiskNews(i int, m *core.Message) {
	r, a := &c.replicas[i], &m.AppendEntries

	// After a lost disk, a process may reuse a boot number, and so match a confirmation before it has sent anything.
	if a.Found != 0 && (a.Found == r.told.boot || r.lost) {
		r.told.repaired = true
	}
	if a.Lost && m.Term >= r.core.Status().Term {
		r.told.lost = true
		r.excluded = true
	}
}

// checkHardState checks a hard state that replica i is about to write. A power loss may keep it and lose every entry that
// is not durable yet, so it must claim nothing about those.
func (c *Checker) checkHardState(i int, hard *core.HardState) *violation {
	r := &c.replicas[i]
	held := r.disk.Durable()
	if hard.Commit > max(held.Last.Index, held.Snapshot.Index) {
		return c.violation(i, PropertyTrueDurability,
			"it writes the commit index %d, but its durable log ends in %v", hard.Commit, held.Last)
	}

	if r.core.Status().Lost {
		// A restart must not let it vote, whatever it was missing before.
		if hard.Missing.Term != core.TermUnknown {
			return c.violation(i, PropertyTrueDurability,
				"it knows that its disk was lost, but writes that it misses the entries up to %v", hard.Missing)
		}
		return nil
	}

	missing := held.HardState.Missing
	if hard.Missing == missing {
		return nil
	}
	if r.told.repaired {
		// A leader has confirmed the repair, so the disk must make up for what was really lost. No leader can know of a
		// rollback, or of entries from a term that never became durable here.
		missing = r.endBeforeCorruption
		if r.lost || missing.Term > hard.Term {
			return nil
		}
	}
	if !spec.UpToDate(held.Last, missing) && !spec.UpToDate(held.Snapshot.EntryID, missing) {
		return c.violation(i, PropertyTrueDurability,
			"it writes that the entries up to %v are no longer missing, but its durable log ends in %v", missing, held.Last)
	}
	return nil
}

// checkDurable checks, at the end of an event, what replica i believes about its disk.
func (c *Checker) checkDurable(i int) *violation {
	r := &c.replicas[i]
	st := &r.st
	if r.told.lost && !st.Lost {
		return c.violation(i, PropertyTrueDurability, "the leader has told it that its disk was lost, but it ignores that")
	}

	// Within a term, no leader removes what was acknowledged to it.
	if st.Term == r.matched.Term && st.Last.Index < r.matched.Index && st.Missing == (core.EntryID{}) && !r.lost {
		return c.violation(i, PropertyTrueDurability,
			"it has acknowledged the entries up to %d in term %d, but its log ends in %v, and it misses none",
			r.matched.Index, st.Term, st.Last)
	}

	if r.told.completed == r.told.submitted {
		return nil // all that it has written is durable
	}
	held := r.disk.Durable()
	hard := &held.HardState
	otherVote := st.DurableTerm == hard.Term && st.DurableVote != 0 && st.DurableVote != hard.Vote
	if st.DurableTerm > hard.Term || otherVote {
		return c.violation(i, PropertyTrueDurability, "it takes term %d and vote %d to be durable, but its disk has term %d and vote %d",
			st.DurableTerm, st.DurableVote, hard.Term, hard.Vote)
	}

	term, want, inLog := r.core.Position(st.Persisted)
	if !inLog || st.Persisted <= held.Snapshot.Index {
		return nil
	}
	if _, got, onDisk := r.disk.DurableEntry(st.Persisted); !onDisk || got != want {
		return c.violation(i, PropertyTrueDurability,
			"it takes its log to be durable up to entry %d@%d, which is not on its disk", st.Persisted, term)
	}
	return nil
}

// checkLossReport checks an EventDiskLost or EventEntriesMissing of replica i against what has happened to that disk.
func (c *Checker) checkLossReport(i int, e core.Event) *violation {
	k := c.position(e.Replica)
	if k < 0 {
		return c.falseReport(i, e, "there is no such replica")
	}

	subject := &c.replicas[k]
	explained := subject.lost
	if e.Kind == core.EventEntriesMissing {
		explained = subject.corrupted || subject.excluded
	}
	if !explained {
		return c.falseReport(i, e, "that disk has lost nothing of the kind")
	}
	if e.Kind == core.EventEntriesMissing && k != i {
		return c.checkLossBelieved(i, e.Replica)
	}
	return nil
}

// checkLossBelieved is called when leader i has learnt from a response that a peer misses entries. Whatever it was sending
// to that peer, no earlier acknowledgement may count any longer.
func (c *Checker) checkLossBelieved(i int, peer core.ReplicaID) (v *violation) {
	r := &c.replicas[i]
	r.core.Peers(func(p *core.Progress) {
		switch {
		case p.ID != peer:
		case p.MissingBoot > r.told.responseBoot:
			v = c.violation(i, PropertyTrueDurability, "it takes a response from boot %d of replica %d for a report of boot %d",
				r.told.responseBoot, peer, p.MissingBoot)
		case p.Match > r.told.responseMatch:
			v = c.violation(i, PropertyTrueDurability,
				"replica %d misses entries and acknowledges those up to %d, but it still takes that log to be durable up to %d",
				peer, r.told.responseMatch, p.Match)
		}
	})
	return v
}
