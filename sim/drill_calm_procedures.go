package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// This file has what a cluster must do once it has returned to normal. Nothing is retried. Each method reports whether
// the run may continue.

// serveReads has each member answer a read. They take turns, because Limits.Reads may be one.
func (d *driller) serveReads() bool {
	for _, h := range d.members(&d.hosts[d.leader()]) {
		if !d.succeeds(plan.OpBarrier, h, 0) {
			return false
		}
	}
	return true
}

// conclude carries out the scenario's procedure. Afterwards, all must be normal again.
func (d *driller) conclude() bool {
	leader := &d.hosts[d.leader()]
	c := leader.replica.Core().Configuration()
	var others []*host // voters
	for _, h := range d.members(leader) {
		if h != leader && spec.Votes(&c, h.id) {
			others = append(others, h)
		}
	}

	var other *host
	if len(others) > 0 {
		other = others[d.source.Choose(d.stream("calm/voter", 0, 0), len(others))]
	}

	// A change must not need a voter that is gone, nor wait behind the promotion of a learner that is.
	complete := len(others)+1 == len(c.Voters) && len(c.Planned) == 0

	// A resynchronization needs a quorum without the other voter. It also waits out the delay after a failed save.
	remaining := len(others) - 1
	if spec.Votes(&c, leader.id) { // a learner may lead while its promotion is planned
		remaining++
	}
	spare := 2*remaining > len(c.Voters)

	switch s := d.scenario; {
	case s.Calm == plan.CalmTransfer && other != nil:
		return d.concludeTransfer(leader, other)
	case s.Calm == plan.CalmChange && other != nil && complete && len(c.Learners) < confchange.LearnersMax:
		return d.concludeChange(leader, other)
	case s.SnapshotBytes == 0:
		return true // the state machine may be unable to take snapshots
	case s.Calm == plan.CalmResync && spare && leader.replica.SnapshotErr(true) == nil:
		return d.concludeResync(leader, other)
	}
	return d.concludeSnapshots(leader)
}

// succeeds sends a request, and fails the run unless it is applied.
func (d *driller) succeeds(kind plan.Request, h *host, target core.ReplicaID, operations ...core.Operation) bool {
	a := d.sendAndAwait(kind, h, target, operations...)
	if a.Kind != replica.AnswerApplied && !d.over() {
		d.failCalm(h.index, "a request (%v) was answered: %v, %v", kind, a.Kind, a.Reason)
	}
	return !d.over()
}

// staysNormal requires that leader leads term, and that its whole log is applied and all is normal.
func (d *driller) staysNormal(after string, leader *host, term core.Term) bool {
	index := leader.replica.Core().Status().Last.Index
	return d.require(drillTimeouts, after, func() string {
		if d.leader() != leader.index || leader.role.term != term {
			return fmt.Sprintf("replica %d does not lead term %d", leader.id, term)
		}
		if wrong := d.whyNotReady(index); wrong != "" {
			return wrong
		}
		return d.abnormal(leader, index)
	})
}

// call calls a replica outside of its events.
func (d *driller) call(h *host, f func()) {
	h.deliverDueTicks()
	f()
	h.endEvent()
}

func (d *driller) concludeTransfer(leader, target *host) bool {
	term := leader.role.term
	d.allowLeaderChange()
	if !d.succeeds(plan.OpTransfer, leader, target.id) || !d.staysNormal("a transfer", target, term+1) {
		return false
	}

	// A follower draws its election timeout only when a term begins, so an earlier one may still reflect a slow disk.
	voters := target.replica.Core().Configuration().Voters
	for _, h := range d.members(target) {
		if h == target && len(voters) == 1 { // it is its own quorum, so no silence makes it step down
			continue
		}
		d.call(h, func() { d.checkPatience(h) })
	}
	return !d.over()
}

// patienceTimeouts is the patience that checkPatience tries. It is more than the longest election timeout.
const patienceTimeouts = 3

// checkPatience checks, on copies, after how long a silence a member gives up on the leader: later with patience, and
// within the longest election timeout once the patience is taken back.
func (d *driller) checkPatience(h *host) {
	configured := &h.configured
	longest := 2 * max(configured.own.election, configured.agreed.election)
	patience := patienceTimeouts * longest / 2
	keepsLeader := func(ticks uint32) bool {
		now, err := h.replica.Core().TryTicks(ticks, new(core.Ready))
		return err == nil && now.Leader != 0
	}

	h.replica.SetPatience(patience)
	if !keepsLeader(longest) || keepsLeader(longest+patience) {
		d.failCalm(h.index, "with a patience of %d ticks, it would not give up on the leader between %d and %d ticks",
			patience, longest, longest+patience)
	}
	h.replica.SetPatience(0)
	if keepsLeader(longest) {
		d.failCalm(h.index, "it would not give up on the leader within its longest election timeout of %d ticks", longest)
	}
}

// concludeChange demotes a voter, and promotes it again.
func (d *driller) concludeChange(leader, voter *host) bool {
	term := leader.role.term
	return d.succeeds(plan.OpDemote, leader, 0, core.Operation{Kind: confchange.Demote, ID: voter.id}) &&
		d.staysNormal("a demotion", leader, term) &&
		d.succeeds(plan.OpPromote, leader, 0, core.Operation{Kind: confchange.Promote, ID: voter.id}) &&
		d.staysNormal("a promotion", leader, term)
}

// concludeSnapshots has each member take a snapshot with data. That ends the delays after failed saves and reads.
func (d *driller) concludeSnapshots(leader *host) bool {
	term, members := leader.role.term, d.members(leader)

	// Each is asked for what it has applied, because a replica.Timed state machine may have added an entry meanwhile.
	wanted := make([]core.Index, len(members))
	for i, h := range members {
		d.call(h, func() {
			wanted[i] = h.replica.Core().Status().Applied
			q := replica.SnapshotRequest{Index: wanted[i], Data: true, Urgent: true}
			d.checker.OnTakeSnapshot(h.index)
			h.replica.RequestSnapshot(q)
		})
	}

	saved := d.require(drillTimeouts, "the request for a snapshot", func() string {
		for i, h := range members {
			latest := h.replica.Core().Snapshot()
			_, unreadable := h.replica.UnreadableSnapshots()
			if latest.Index < wanted[i] || unreadable != nil || h.replica.SnapshotErr(true) != nil {
				return fmt.Sprintf("replica %d has one up to %d of %d entries; its errors are %v and %v",
					h.id, latest.Index, wanted[i], unreadable, h.replica.SnapshotErr(true))
			}
		}
		return ""
	})
	return saved && d.staysNormal("a snapshot", leader, term)
}

// concludeResync replaces the state of a follower by a snapshot, as a host does after a divergence.
func (d *driller) concludeResync(leader, follower *host) bool {
	term, since, size := leader.role.term, d.now, uint64(0)
	follower.resyncing = true
	for follower.resyncing && !d.over() {
		// Each chunk takes a round trip and a sync, and so less than a tick.
		stream, _ := d.streamTo(leader, follower.id)
		size = max(size, stream.Size)
		chunks := size/uint64(d.scenario.Limits.ChunkBytes) + 1
		if d.now-since > streamTimeouts*electionNanos(d.scenario)+chunks*d.scenario.TickNanos {
			d.failCalm(leader.index, "it has not resynchronized replica %d in time; it is at byte %d of %d of a snapshot",
				follower.id, stream.Offset, stream.Size)
			return false
		}

		d.call(leader, func() { leader.monitor.passCall(callResync, follower.id) })
		d.runUntil(d.now + d.scenario.TickNanos)
	}
	return d.staysNormal("a resynchronization", leader, term)
}
