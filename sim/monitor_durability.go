package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// An acknowledgement from the disk may arrive after the replica has overwritten what it covers. If the replica credits
// it to the new entries, nothing goes wrong unless it also counts them and then loses power. So in a Strict scenario the
// monitor compares what the core takes to be durable with the disk.

// checkHardState checks a hard state that is about to be written. A power loss may keep it and lose every entry that
// is not durable yet, so it must claim nothing about those.
func (mon *replicaMonitor) checkHardState(hard *core.HardState) {
	held := mon.disk.memory.Durable()
	if hard.Commit > max(held.Last.Index, held.Snapshot.Index) {
		mon.fail(propertyTrueDurability, "it writes the commit index %d, but its durable log ends in %v", hard.Commit, held.Last)
	}

	lost := held.HardState.Missing
	if mon.replica != nil && mon.replica.Core().Status().Lost {
		// A restart must not let it vote, whatever it was missing before.
		if hard.Missing.Term != core.TermUnknown {
			mon.fail(propertyTrueDurability, "it knows that its disk was lost, but writes that it misses the entries up to %v", hard.Missing)
		}
		return
	}
	if hard.Missing == lost {
		return
	}
	if mon.found {
		// A leader has confirmed the repair, so the disk must make up for what was really lost. No leader can know of a
		// rollback, or of entries from a term that never became durable here.
		lost = mon.tornEnd
		if mon.lost || lost.Term > hard.Term {
			return
		}
	}
	if !spec.UpToDate(held.Last, lost) && !spec.UpToDate(held.Snapshot.EntryID, lost) {
		mon.fail(propertyTrueDurability,
			"it writes that the entries up to %v are no longer missing, but its durable log ends in %v", lost, held.Last)
	}
}

// checkLossBelieved is called when a leader has learnt from m that a peer has lost entries. Whatever it was sending to
// that peer, no earlier acknowledgement may count any longer.
func (mon *replicaMonitor) checkLossBelieved(m *core.Message) {
	p := mon.peer(m.From)
	if p.MissingBoot > m.Boot {
		mon.fail(propertyTrueDurability, "it takes %v from boot %d of replica %d for a report of boot %d", m, m.Boot, m.From, p.MissingBoot)
	}
	if p.Match > m.AppendEntriesResponse.Match {
		mon.fail(propertyTrueDurability, "it has got %v from replica %d, and still takes its log to be durable up to %d",
			m, m.From, p.Match)
	}
}

// checkDurable is called at the end of each turn.
func (mon *replicaMonitor) checkDurable() {
	if mon.diskIdle() || mon.replica.Halted() != nil {
		return
	}
	raft, disk := mon.replica.Core(), mon.disk.memory
	st, held := raft.Status(), disk.Durable()
	if hard := held.HardState; st.DurableTerm > hard.Term ||
		(st.DurableTerm == hard.Term && st.DurableVote != 0 && st.DurableVote != hard.Vote) {
		mon.fail(propertyTrueDurability,
			"it takes term %d and vote %d to be durable, but its disk has term %d and vote %d",
			st.DurableTerm, st.DurableVote, hard.Term, hard.Vote)
	}
	term, want, inLog := raft.Position(st.Persisted)
	if _, got, onDisk := disk.DurableEntry(st.Persisted); inLog && st.Persisted > held.Snapshot.Index &&
		(!onDisk || got != want) {
		mon.fail(propertyTrueDurability, "it takes its log to be durable up to entry %d@%d, which is not on its disk",
			st.Persisted, term)
	}
}
