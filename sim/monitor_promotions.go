package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// This file checks that a leader does not promote a learner too early. That is one half of PropertyAbleQuorum, and
// monitor_blocked.go has the other. A new voter that cannot store entries stalls commits, and one that has not applied its
// log answers no client. Both conditions pass, so the check of recovery would not notice.
//
// A promotion takes two configurations. The first, the plan, lists the promotion together with the voters that are to be
// dropped for it. The leader appends the second, in which the learner votes, once that has caught up. It must then meet
// two conditions:
//
//	storage         The learner has received an append that reaches the plan's index, at a time when its disk was not full
//	                and it had no snapshot to restore.
//	state machine   The learner has applied the log up to the plan's index. There are two exceptions:
//	                - All voters that the plan drops are silent, and the quorum does not grow. Waiting would risk the quorum.
//	                - The learner has stopped waiting for its state machine, as it must under a load that it cannot catch
//	                  up with. It says so by responding with the flag Unfit, and without the flag Blocked.
//
// A learner that the leader knows to be blocked can be promoted only by the first exception. The new configuration must then
// have a quorum of voters that are not known to be blocked, or a series of such promotions could leave none that can answer.
// blockedCheck.checkChange judges that, because it knows the reports.
//
// These conditions are necessary, not sufficient: core/joining.go has the learner's states, and waits longer in some.
//
// For example, entry 100 plans that learner 4 replaces voter 3 of {1, 2, 3}. The learner stores all 100 entries on a disk
// with free space, but has applied only 40. If 3 has been silent for an election timeout, the leader may promote 4 at once.
// If 3 responds, the leader must wait until 4 has applied entry 100, or has stopped waiting.
//
// The evidence arises at the learner and is judged at the leader. So the monitor of each process records it in a
// learnerRecord, which all monitors share.

// A learnerRecord is the evidence that one replica is ready for its promotion. It outlives the replica's processes, because
// a leader may act on a response from before a restart.
type learnerRecord struct {
	// offeredUnblocked is the highest index that an append has reached, of those that arrived while the replica was not
	// blocked by its storage. A heartbeat reaches the index that it follows.
	offeredUnblocked core.Index
	// applied is the highest index that the replica had applied when it handled an append.
	applied core.Index
	// stoppedWaiting is set once the replica has said that it no longer waits for its state machine; see noteSent.
	stoppedWaiting bool

	// firstPlanInCluster is the lowest index of a plan for this replica that any process has seen, or zero.
	firstPlanInCluster core.Index
}

// promotionCheck collects the evidence about one process while that is a learner, and judges it while it is the leader.
//
// Later configurations repeat a plan until it is carried out, so a plan can have several indexes. Each condition uses the
// lowest index that the replica which enforces it can have seen. The leader enforces the one on storage, so that uses
// firstPlanSeenHere. The learner enforces the one on its state machine, and may have begun with a plan that this process has
// never seen, so that uses learnerRecord.firstPlanInCluster.
type promotionCheck struct {
	host     *host
	learners []learnerRecord // by replica ID - 1; shared by all monitors

	// firstPlanSeenHere holds, by replica ID - 1, the lowest index of a plan for that replica that this process has seen,
	// or zero.
	firstPlanSeenHere [64]core.Index

	// These are the replica's applied index and its tick at the latest append that found no plan for its own promotion.
	// That is normally the append that brings the plan. They are zero if the process has started with the plan.
	appliedBeforePlan core.Index
	tickBeforePlan    uint64
}

// gainTimeouts is for how many election timeouts, at least, a learner compares its progress with the leader's before it
// concludes that it cannot catch up.
const gainTimeouts = 2

// notePlans is called with the configuration that the process starts with, and with each that it adopts later.
func (pc *promotionCheck) notePlans(c *core.Configuration) {
	lower := func(first *core.Index) {
		if *first == 0 || c.Index < *first {
			*first = c.Index
		}
	}
	for _, op := range c.Planned {
		if op.Kind == confchange.Promote {
			lower(&pc.firstPlanSeenHere[op.ID-1])
			lower(&pc.learners[op.ID-1].firstPlanInCluster)
		}
	}
}

// beforeAppend is called before the replica receives the append a.
func (pc *promotionCheck) beforeAppend(a *core.AppendEntries) {
	h, raft := pc.host, pc.host.replica.Core()
	if c := raft.Configuration(); !spec.Promotes(&c, h.id) {
		pc.appliedBeforePlan = raft.Status().Applied
		pc.tickBeforePlan = h.clock.Delivered
	}

	if !blockedByStorage(h) {
		own := &pc.learners[h.index]
		own.offeredUnblocked = max(own.offeredUnblocked, a.Prev.Index+core.Index(len(a.Entries)))
	}
}

// afterAppend is called when the replica has handled an append. Its response reflects what it has applied by now.
func (pc *promotionCheck) afterAppend() {
	own := &pc.learners[pc.host.index]
	own.applied = max(own.applied, pc.host.replica.Core().Status().Applied)
}

// noteSent is called for each message that the replica sends. It records whether that says, with good reason, that the
// replica has stopped waiting for its state machine.
func (pc *promotionCheck) noteSent(m *core.Message) {
	h, own := pc.host, &pc.learners[pc.host.index]
	saysItStopped := m.AppendEntriesResponse.Unfit && !m.AppendEntriesResponse.Blocked
	if !saysItStopped || own.stoppedWaiting {
		return
	}

	raft := h.replica.Core()
	c := raft.Configuration()
	if !spec.Promotes(&c, h.id) {
		return // without a plan, Unfit means only that the replica cannot campaign
	}
	if len(droppedVoters(&c)) == 0 {
		own.stoppedWaiting = true // the promotion displaces no voter, so the monitor asks for no reason
		return
	}

	// A learner that would displace a voter must show that its state machine is slow, and does not hang: it has applied
	// something since the plan arrived, and has had the time to measure its progress.
	hasApplied := raft.Status().Applied > pc.appliedBeforePlan
	hasMeasured := h.clock.Delivered-pc.tickBeforePlan >= gainTimeouts*h.electionTicksMin()
	own.stoppedWaiting = hasApplied && hasMeasured
}

// checkChange is called when the replica, as the leader, has appended the configuration next after previous, which is not
// joint.
func (pc *promotionCheck) checkChange(previous, next *core.Configuration) {
	if pc.host.w.scenario.Host.PlainResponses {
		// Without core.Config.ExtendedResponses, a promotion depends only on the log, which check.PropertyOneStep judges.
		return
	}

	for _, id := range next.Voters {
		// A learner can be elected before its promotion. It then promotes itself without any response to judge.
		promotesPeer := id != pc.host.id && !spec.Votes(previous, id) && spec.Promotes(previous, id)
		if promotesPeer {
			pc.checkPromotion(id, previous)
		}
	}
}

// checkPromotion checks the two conditions for the learner id, which this leader has just promoted according to plan.
func (pc *promotionCheck) checkPromotion(id core.ReplicaID, plan *core.Configuration) {
	learner := &pc.learners[id-1]
	if learner.offeredUnblocked < pc.firstPlanSeenHere[id-1] {
		pc.host.fail(PropertyAbleQuorum,
			"it promotes replica %d, which has had a full disk or a snapshot to restore ever since that was planned", id)
		return
	}

	if pc.needNotWait(plan) || learner.stoppedWaiting {
		return // the two exceptions, in which the learner votes while it is still applying its log
	}
	if learner.applied < learner.firstPlanInCluster {
		pc.host.fail(PropertyAbleQuorum, "it promotes replica %d, which has applied only %d of the %d entries up to that plan",
			id, learner.applied, learner.firstPlanInCluster)
	}
}

// needNotWait reports whether the plan keeps the quorum from growing, and this leader may take all voters that it drops for
// dead. It may do so with a peer that has been silent for an election timeout or has lost its disk, but not with itself.
func (pc *promotionCheck) needNotWait(plan *core.Configuration) bool {
	h := pc.host
	alive := func(id core.ReplicaID) bool {
		if id == h.id {
			return true
		}
		p := h.peer(id)
		return p.ID == id && !p.Lost && uint64(p.QuietTicks) < h.electionTicksMin()
	}

	dropped := droppedVoters(plan)
	nextVoters := len(plan.Voters) - len(dropped)
	for _, op := range plan.Planned {
		if op.Kind == confchange.Promote {
			nextVoters++
		}
	}
	quorumGrows := nextVoters/2 > len(plan.Voters)/2
	return !quorumGrows && !slices.ContainsFunc(dropped, alive)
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
