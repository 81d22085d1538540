package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// In the calm, the last phase of a run, no fault is left and every disk is fast. This file checks one part of PropertyCalm: after
// a bounded number of writes, the cluster is normal. A write is one entry that the leader is asked to append. Normal means that
// no running member shows an effect of the faults, neither in its own state (abnormalReplica) nor in the leader's view of it
// (abnormalProgress).
//
// Most effects end by themselves, or with the next append and its response. One fades only gradually, and with writes: a
// replica whose disk was slow calls itself unfit to lead until it has seen that the disk is fast. So the bound is in writes,
// not in time. drill_calm_bounds.go derives two numbers from that effect:
//
//	least    The writes continue until then even if all looks normal, because not every replica shows that it is unfit.
//	most     A cluster that is not normal by then fails the run. It is at least 3, and never below least.
//
// For the other effects, those 3 writes are the requirement that this check sets, and are not derived.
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
		if !d.require(electTimeouts, "the last write", func() string { return d.lagging(lastWrite) }) {
			return false
		}

		// abnormal also demands that each member has synced the last write, and that the leader knows it. lagging does not
		// wait for that, so this relies on timing: the wait looks once in each tick, and a sync or a message takes at most an
		// eighth of a tick. A member that is late costs another write, or fails the run after the last one.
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

// lagging describes what must still happen before the cluster is judged, or returns "". There must be a leader with no request,
// change or transfer in progress, and each running member must follow it in its term and have applied the entry at index.
func (d *driller) lagging(index core.Index) string {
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

// abnormal describes an effect of the faults that remains, or returns "" if the cluster is normal. All running members must have
// applied the entry at index. Later entries may be in flight, because a state machine's timer can make the leader append some.
func (d *driller) abnormal(leader *host, index core.Index) string {
	peers := d.peersOf(leader.replica.Core())
	for _, h := range d.members(leader) {
		if effect := abnormalReplica(h, index); effect != "" {
			return effect
		}
		if h == leader {
			continue
		}
		if effect := abnormalProgress(leader, h.id, &peers[h.index], index); effect != "" {
			return effect
		}
	}
	return ""
}

// abnormalReplica describes an effect in a member's own state, or returns "".
func abnormalReplica(h *host, index core.Index) string {
	raft := h.replica.Core()
	st := raft.Status()

	// Its disk has the entry at index and the replica's current term, and it misses no entries from a corruption.
	if st.Persisted < index || st.DurableTerm != st.Term || st.Missing != (core.EntryID{}) {
		return fmt.Sprintf("replica %d still waits for its disk or for missing entries: %+v", h.id, st)
	}
	// No read or leadership transfer has outlived its request.
	if st.ReadsWaiting != 0 || st.Successor != 0 {
		return fmt.Sprintf("replica %d still has reads or a transfer pending: %+v", h.id, st)
	}
	// Its count of unapplied bytes has not leaked. Such a leak would make it refuse entries one day.
	if st.Applied == st.Last.Index && raft.UnappliedBytes() != 0 {
		return fmt.Sprintf("replica %d has applied its whole log, but counts %d bytes as waiting", h.id, raft.UnappliedBytes())
	}
	return ""
}

// abnormalProgress describes an effect in p, which is the leader's view of the member id, or returns "".
func abnormalProgress(leader *host, id core.ReplicaID, p *progress.Progress, index core.Index) string {
	raft := leader.replica.Core()

	// The leader knows that the member has the entry, and sends it further ones without waiting for each response. Busy
	// would limit it to one append for each heartbeat, because the member's state machine has lagged.
	if p.State != progress.Replicate || p.Match < index || p.Busy {
		return fmt.Sprintf("the leader does not pipeline entries to replica %d: state %v, match %d of %d, busy %t",
			id, p.State, p.Match, index, p.Busy)
	}

	// The window holds the appends in flight. Once all entries are acknowledged, it is empty and admits another.
	acknowledgedAll := p.Match == raft.Status().Last.Index
	if acknowledgedAll && (p.Window.Len() != 0 || p.Window.Bytes() != 0 || p.Window.Full()) {
		return fmt.Sprintf("replica %d has the whole log, but its window holds %d appends of %d bytes, or is full",
			id, p.Window.Len(), p.Window.Bytes())
	}

	// The leader does not believe that the member cannot take entries (Blocked), misses some after a corruption (Missing), or has
	// a wiped disk (Lost). Unfit means that it would decline leadership, which counts only for a voter.
	c := raft.Configuration()
	unfitVoter := p.Unfit && spec.Votes(&c, id)
	if p.Blocked || p.Missing || p.Lost || unfitVoter {
		return fmt.Sprintf("the leader still cannot rely on replica %d: blocked %t, missing entries %t, lost %t, unfit to lead %t",
			id, p.Blocked, p.Missing, p.Lost, p.Unfit)
	}
	return ""
}

// peersOf returns a leader's view of the replicas, by position. It is zero for a replica of which the leader has none.
func (d *driller) peersOf(leader *core.Raft) []progress.Progress {
	peers := make([]progress.Progress, len(d.hosts))
	leader.Peers(func(p *progress.Progress) { peers[p.ID-1] = *p })
	return peers
}
