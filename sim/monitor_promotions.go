package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// This file checks that a leader does not promote a learner too early. That is one half of PropertyAbleQuorum, and
// monitor_blocked.go has the other. A new voter that cannot store entries stalls commits, and one that has not applied its
// log serves no client. Both troubles are temporary, so no other check would notice.
//
// A promotion takes two configurations. The first, which this file calls the plan, lists the promotion together with any
// voters that are to be dropped for it. The leader appends the second, in which the learner votes. By then, two conditions
// must hold:
//
//	storage         The learner has received an append that ends at or after the plan's index, at a time when its disk was not
//	                full and it had no snapshot to restore.
//	state machine   The learner has applied the log up to the plan's index.
//
// The condition on the state machine has two exceptions:
//
//  1. The promotion only adds fault tolerance: the size of a majority does not grow, and the plan drops no voter that is alive.
//     To wait would leave the cluster exposed to a failure that it could survive (onlyAddsTolerance).
//  2. The learner has stopped waiting for its state machine, as it must under a load that it cannot catch up with. The
//     monitor asks for evidence of such a load only if the plan drops a voter (noteSent).
//
// For example, entry 100 plans the promotion of learner 4. That has stored all 100 entries on a disk with free space, but has
// applied only 40, and has not stopped waiting.
//
//	voters      the plan drops       majority   4 may be promoted now
//	{1, 2, 3}   3, which is dead     2, then 2  yes, by exception 1
//	{1, 2}      no voter             2, then 2  yes, by exception 1
//	{1, 2, 3}   3, which is alive    2, then 2  no: it would displace a voter that works
//	{1, 2, 3}   no voter             2, then 3  no: a quorum would need it after one failure
//
// These conditions are necessary, not sufficient. monitor_blocked.go limits how many voters may lag at once, and the core waits
// longer in some cases (core/joining.go).
//
// The evidence arises at the learner and is judged at the leader. So the monitor of each process records it in a
// learnerRecord, which all monitors share. It is never reset, because a deposed leader may still act on an earlier plan. That
// leaves a gap: if a replica's promotion is planned twice in a run, evidence for the first plan also satisfies the second.

// A learnerRecord is the evidence that one replica is ready for its promotion. It outlives the replica's processes, because
// a leader may act on a response from before a restart.
type learnerRecord struct {
	// offeredUnblocked is the highest index at which an append has ended, of those that arrived while the replica was not
	// blocked by its storage. A heartbeat ends at its previous index.
	offeredUnblocked core.Index
	// applied is the highest index that the replica had applied when it handled an append.
	applied core.Index
	// stoppedWaiting is set once the replica has said that it no longer waits for its state machine; see noteSent.
	stoppedWaiting bool

	// firstPlanInCluster is the lowest index of a plan to promote this replica that any process has seen, or zero.
	firstPlanInCluster core.Index
}

// promotionCheck collects the evidence about one process while that is a learner, and judges it while it is the leader.
//
// Later configurations repeat a plan until it is carried out, so a plan can have several indexes. A lower index demands less.
// To avoid false alarms, each condition uses the lowest that the replica which tests it can have seen. The learner tests its
// own state machine, and sends the result as a flag; the leader decides only whether exception 1 overrides that flag.
//
//	condition       tested by     index
//	storage         the leader    firstPlanSeenHere
//	state machine   the learner   learnerRecord.firstPlanInCluster
//
// For example, entry 100 has the plan, and entry 120 repeats it. A leader that has started from a snapshot at 130 has seen only
// 120, and must wait until the learner stores that. But the learner may have seen 100, and then waits only to apply 100.
type promotionCheck struct {
	host     *host
	learners []learnerRecord // by replica ID - 1; shared by all monitors

	// firstPlanSeenHere holds, by replica ID - 1, the lowest index of a plan to promote that replica that this process
	// has seen, or zero.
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

// noteSent is called for each message that the replica sends, and records the evidence for exception 2. A response to an append
// has two flags: Blocked asks the leader to delay the promotion, and Unfit says that the replica should not be made leader.
//
//	the learner                               says
//	knows no plan for its promotion           Unfit, because it may not campaign until it knows one
//	has a plan, and waits to apply its log    Blocked, with or without Unfit
//	has a plan, and has stopped waiting       Unfit alone
//	has a plan, and has caught up             neither, or Unfit alone if, for example, its disk is slow
//
// So the monitor takes Unfit alone, with a plan, to mean that the learner has stopped waiting. The last row can look the same,
// which makes the check more lenient, and causes no false alarm.
func (pc *promotionCheck) noteSent(m *core.Message) {
	h, own := pc.host, &pc.learners[pc.host.index]
	saysItStopped := m.AppendEntriesResponse.Unfit && !m.AppendEntriesResponse.Blocked
	if !saysItStopped || own.stoppedWaiting {
		return
	}

	raft := h.replica.Core()
	c := raft.Configuration()
	if !spec.Promotes(&c, h.id) {
		return // the first row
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

	if pc.onlyAddsTolerance(plan) || learner.stoppedWaiting {
		return // exceptions 1 and 2, in which the learner votes while it is still applying its log
	}
	if learner.applied < learner.firstPlanInCluster {
		pc.host.fail(PropertyAbleQuorum, "it promotes replica %d, which has applied only %d of the %d entries up to that plan",
			id, learner.applied, learner.firstPlanInCluster)
	}
}

// onlyAddsTolerance reports whether exception 1 applies to the plan. A voter is alive if it is this leader, or a peer that has
// responded within an election timeout and whose disk the leader does not know to be wiped or rolled back.
func (pc *promotionCheck) onlyAddsTolerance(plan *core.Configuration) bool {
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
	majorityGrows := nextVoters/2+1 > len(plan.Voters)/2+1
	return !majorityGrows && !slices.ContainsFunc(dropped, alive)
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
