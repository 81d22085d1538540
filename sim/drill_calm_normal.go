package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// In the calm, the last phase of a run, no fault is left and every disk is fast. This file checks one part of propertyCalm: after
// a bounded number of writes, the cluster is normal. A write is one entry that the leader is asked to append. Normal means that
// no running member shows an effect of the faults; drill_calm_effects.go lists those.
//
// The bound is in writes, not in time, because one effect fades with each entry that a replica stores: after its disk was slow,
// it calls itself unfit to lead until it has seen that the disk is fast. drill_calm_bounds.go derives two numbers from that:
//
//	least    The writes continue until then even if all looks normal, because not every replica shows that it is unfit.
//	most     A cluster that is not normal by then fails the run. It is at least 3, and never below least.
//
// Every other effect ends by itself, or with the next append and its response, so the check allows it no further writes.
//
// For example, let least be 2 and most be 10. The cluster is judged whenever all members have applied the latest write. If a
// follower still says that it is unfit after write 6, but not after write 7, the check passes then. If it still says so after
// write 10, the run fails.

// returnToNormal commits one write after another until the cluster is normal, and then returns true. Otherwise the run is over.
func (d *driller) returnToNormal() bool {
	var (
		writes        int        // those that were applied
		lastWrite     core.Index // the index of the last of them
		interruptions int
	)
	for {
		// The deadline is that of an election, because one may have interrupted the last write.
		if !d.require(electTimeouts, "the last write", func() string { return d.whyNotReady(lastWrite) }) {
			return false
		}

		// The members have applied the last write, but abnormal also demands that the leader knows them to have synced it. There
		// has been time for that. The wait for the write's answer has run for at least a whole tick, and in the calm the append,
		// the sync and the response each take at most an eighth of one.
		leader := &d.hosts[d.leader()]
		bounds := d.writesToNormal(leader)
		effect := d.abnormal(leader, lastWrite)
		if writes >= bounds.least && effect == "" {
			return true
		}
		if writes >= bounds.most {
			d.failCalm(leader.index, "after %d writes, %s", writes, effect)
			return false
		}

		term := leader.role.term
		answer := d.writeInCalm(leader, writes)
		if answer.Kind == replica.AnswerApplied {
			lastWrite = answer.Index
			writes++
			continue
		}
		if d.over() {
			return false
		}

		// A write may fail because leadership moves: to a voter of higher priority, until the first write has taken the
		// priorities away, or because a removed replica has returned with a later term. That is excused drillAttempts times.
		// Nothing in the calm gives a leader cause to step down without a transfer or a later term.
		leadershipMoved := leader.role.term != term || answer.Reason == core.RefusedTransferring
		if !leadershipMoved || interruptions >= drillAttempts {
			d.failCalm(leader.index, "an update of its address was answered: %v, %v", answer.Kind, answer.Reason)
			return false
		}
		interruptions++
	}
}

// writeInCalm has the leader append one entry, and returns its answer. The entry changes the leader's address to one that
// contains n. It also takes all priorities away, so that no transfer begins by itself afterwards.
func (d *driller) writeInCalm(leader *host, n int) replica.Answer {
	// An update replaces a member's address and priority, and these leave the priority at zero.
	operations := []core.Operation{{Kind: confchange.Update, ID: leader.id, Address: fmt.Sprint("calm.", n)}}
	for _, m := range leader.replica.Core().Configuration().Members {
		if m.ID != leader.id && m.Priority != 0 {
			operations = append(operations, core.Operation{Kind: confchange.Update, ID: m.ID, Address: m.Address})
		}
	}

	windows := d.observeWindows(leader) // see drill_calm_reopening.go
	answer := d.sendAndAwait(plan.OpUpdate, leader, 0, operations...)
	if answer.Kind == replica.AnswerApplied {
		windows.checkReopening()
	}
	return answer
}

// whyNotReady describes what must still happen before the cluster is judged, or returns "". There must be a leader with no
// request, change or transfer in progress. Each running member must follow it in its term, and have applied the entry at index.
func (d *driller) whyNotReady(index core.Index) string {
	l := d.leader()
	if l < 0 {
		return "there is no leader"
	}
	if !d.settled() || !d.quiet() {
		return "a request, a change of members or a transfer is not finished"
	}

	leader := &d.hosts[l]
	for _, h := range d.members(leader) {
		st := h.replica.Core().Status()
		follows := st.Term == leader.role.term && st.Leader == leader.id
		if !follows || st.Applied < index {
			return fmt.Sprintf("replica %d follows replica %d in term %d, and has applied %d of %d entries",
				h.id, st.Leader, st.Term, st.Applied, index)
		}
	}
	return ""
}
