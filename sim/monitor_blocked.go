package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// A replica is blocked while its disk is full or its state machine waits for a snapshot. A quorum that depends on it
// recovers when the fault ends, so only these checks notice it; see PropertyAbleQuorum.

// blockage is what a monitor knows about blocked replicas.
type blockage struct {
	answering bool // the replica is blocked, and is handling an append
	// reported holds the peers whose latest response in the term says that they are blocked, as a bit set.
	reported uint64
	term     core.Term
	// plannedAt holds, by position, the lowest index of a configuration that plans the peer's promotion, or zero.
	plannedAt [64]core.Index
	// These are the replica's applied index and its ticks when it received the plan of its own promotion, or lower.
	appliedBeforePlan core.Index
	ticksBeforePlan   uint64
}

// blocked reports whether the replica is blocked, as its host sees it. Without core.Config.ExtendedResponses, none ever is.
func (h *host) blocked() bool {
	if h.w.scenario.Host.PlainResponses {
		return false
	}

	// A restore with index zero only empties the state machine.
	restores := func(t *replica.Task) bool { return t.Kind == replica.TaskRestore && t.Snapshot.Index != 0 }
	return h.diskFull || slices.ContainsFunc(h.work.tasks, restores)
}

// passBlocked passes a message to the replica, and records what it shows about blocked replicas.
func (mon *replicaMonitor) passBlocked(m *core.Message) error {
	b, raft := &mon.blockage, mon.replica.Core()
	if a := &m.AppendEntriesResponse; a.Sent != 0 && m.Term == raft.SoftState().Term {
		if b.term != m.Term {
			b.term = m.Term
			b.reported = 0
		}
		b.reported &^= bitOf(m.From)
		if a.Blocked {
			b.reported |= bitOf(m.From)
		}
	}
	if m.Kind != core.KindAppendEntries {
		return mon.replica.Receive(m)
	}

	if !spec.Promotes(new(raft.Configuration()), mon.id) {
		b.appliedBeforePlan = raft.Status().Applied
		b.ticksBeforePlan = mon.clock.Delivered
	}
	blocked := mon.blocked()
	b.answering = blocked
	err := mon.replica.Receive(m)
	b.answering = false
	mon.appliedUpTo = max(mon.appliedUpTo, raft.Status().Applied)
	if !blocked {
		mon.ableUpTo = max(mon.ableUpTo, m.AppendEntries.Prev.Index+core.Index(len(m.AppendEntries.Entries)))
	}
	return err
}

// checkBlockedSent checks that a blocked replica says so.
func (mon *replicaMonitor) checkBlockedSent(m *core.Message) {
	a := &m.AppendEntriesResponse
	if mon.blockage.answering && a.Sent != 0 && !a.Blocked {
		mon.fail(PropertyAbleQuorum, "its disk is full or it has a snapshot to restore, but it sends %v", m)
	}
	if a.Unfit && !a.Blocked && !mon.outpaced {
		c := new(mon.replica.Core().Configuration())
		applies := mon.replica.Core().Status().Applied > mon.blockage.appliedBeforePlan
		waited := mon.clock.Delivered-mon.blockage.ticksBeforePlan >= 2*mon.electionTicksMin()
		mon.outpaced = spec.Promotes(c, mon.id) && ((applies && waited) || len(droppedVoters(c)) == 0)
	}
}

// droppedVoters returns the voters whose removal or demotion c plans.
func droppedVoters(c *core.Configuration) (ids []core.ReplicaID) {
	for _, op := range c.Planned {
		if op.Kind != confchange.Promote && spec.Votes(c, op.ID) {
			ids = append(ids, op.ID)
		}
	}
	return ids
}

// replacesOnlySilent reports whether c plans to drop voters, and this leader may take all of them for dead.
func (mon *replicaMonitor) replacesOnlySilent(c *core.Configuration) bool {
	responds := func(id core.ReplicaID) bool {
		p := mon.peer(id)
		return id == mon.id || (p.ID == id && !p.Lost && uint64(p.QuietTicks) < mon.electionTicksMin())
	}
	dropped := droppedVoters(c)
	return len(dropped) > 0 && !slices.ContainsFunc(dropped, responds)
}

// notePlanned records the promotions that c plans.
func (mon *replicaMonitor) notePlanned(c *core.Configuration) {
	for _, op := range c.Planned {
		for _, at := range []*core.Index{&mon.blockage.plannedAt[op.ID-1], &mon.w.hosts[op.ID-1].plannedAt} {
			if *at == 0 || c.Index < *at {
				*at = c.Index
			}
		}
	}
}

// checkAbleQuorum checks the step from the replica's previous configuration to c, if it has appended c as the leader.
func (mon *replicaMonitor) checkAbleQuorum(c *core.Configuration) {
	before, planned, s := &mon.members, &mon.blockage.plannedAt, mon.replica.Core().SoftState()
	mon.notePlanned(c)
	if s.Role != core.RoleLeader || c.Term != s.Term || spec.Joint(before) {
		return
	}

	for _, id := range c.Voters {
		promoted := id != mon.id && !spec.Votes(before, id) && spec.Promotes(before, id)
		switch learner := &mon.w.hosts[id-1]; {
		case !promoted:
		case mon.w.scenario.Host.PlainResponses: // such a promotion looks only at the log, which check.PropertyOneStep judges
		case learner.ableUpTo < planned[id-1]:
			mon.fail(PropertyAbleQuorum,
				"it promotes replica %d, which has had a full disk or a snapshot to restore ever since that was planned", id)
		case mon.replacesOnlySilent(before): // the learner votes during its replay
		case learner.appliedUpTo < learner.plannedAt && !learner.outpaced:
			mon.fail(PropertyAbleQuorum, "it promotes replica %d, which has applied only %d of the %d entries up to that plan",
				id, learner.appliedUpTo, learner.plannedAt)
		}
	}

	unblocked := func(id core.ReplicaID) bool { return !mon.knowsBlocked(id) }
	if spec.Quorum(before, mon.knowsAble) && !spec.Quorum(c, unblocked) {
		mon.fail(PropertyAbleQuorum, "it changes to %s, whose quorum needs a replica that it knows to be blocked", votersText(c))
	}
}

// knowsBlocked reports whether this leader must know that a member is blocked.
func (mon *replicaMonitor) knowsBlocked(id core.ReplicaID) bool {
	if id == mon.id {
		return mon.blocked()
	}
	// Responses from a replica whose disk has lost data may be ignored.
	peer, b := &mon.w.hosts[id-1], &mon.blockage
	return b.term == mon.replica.Core().SoftState().Term && b.reported&bitOf(id) != 0 && !peer.torn && !peer.lost
}

// knowsAble reports whether this leader has no reason to doubt that a member can take more entries.
func (mon *replicaMonitor) knowsAble(id core.ReplicaID) bool {
	if id == mon.id {
		st := mon.replica.Core().Status()
		return !mon.blocked() && st.Applied+1 >= st.First
	}
	p := mon.peer(id)
	return p.ID == id && !p.Blocked && !p.Unfit && !p.Missing && !p.Lost && uint64(p.QuietTicks) < mon.electionTicksMin()
}

// needsBlocked reports whether blocked voters can be a reason to refuse a change. They never keep themselves from being
// removed.
func (mon *replicaMonitor) needsBlocked(c *core.Configuration, change *core.Change) bool {
	dropsUnblocked := slices.ContainsFunc(change.Operations, func(op core.Operation) bool {
		drops := op.Kind == confchange.Remove || op.Kind == confchange.Demote
		return drops && !mon.peer(op.ID).Blocked && !(op.ID == mon.id && mon.blocked())
	})
	return dropsUnblocked && slices.ContainsFunc(c.Voters, func(id core.ReplicaID) bool { return !mon.knowsAble(id) })
}
