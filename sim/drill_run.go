package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// While faults are active, any request may be refused or take long, so no check notices a replica that never complies.
// A drill asks the recovered cluster for one thing, such as a leadership transfer, which must then happen in time. This file
// decides when the scenario's drill runs, and records how it has ended. The drills themselves are in the other drill_*.go.
//
// A drill has two opportunities:
//
//	faults ──▶ healing ──▶ recovery ──▶ first opportunity ──▶ calm (second opportunity at its end) ──▶ final checks
//
// Some faults are permanent, and outlast the healing: replicas stay down, links stay cut, or a disk stays slow. The calm is the
// last phase of a run, in which those end too. The second opportunity is taken only if the first has not completed the drill.
//
// Every function that returns a drillEnd names one of four ends at each return:
//
//	drillCompleted    passes      The cluster did it in time.
//	drillSkipped      skips       The drill did not begin, because this cluster cannot do it, or no time bound applies.
//	drillAbandoned    gives up    It began, but has no verdict: its preparation failed, or something else intervened.
//	failDrill         fails       The cluster did not do it in time, and the run fails.
//
// The invariant is that a drill is recorded as completed only if it has passed and the run has not failed meanwhile. A drill
// that is skipped or abandoned does not fail the run, so Tally.Drill reports the outcome, and a hunt counts them. There is no
// outcome "failed": that is the run's verdict, and the drill is recorded as abandoned, like any during which the run ends.
//
// For example, a scenario has the drill "transfer", and the disk of replica 2 stays slow. The first opportunity is skipped with
// the reason "a disk stays slow", because a transfer to replica 2 may rightly take longer than its 2 election timeouts. The calm
// makes that disk fast. At the second opportunity the transfer must succeed, and "completed" replaces "skipped".

// A driller runs the drill of a scenario, and the calm.
type driller struct {
	*clusterMonitor
	operator *operator
	settings *settings

	// permanentFaultsEnded is set from the beginning of the calm.
	permanentFaultsEnded bool
	// gavePriority is set once the priority drill has given a voter its priority.
	gavePriority bool
}

// A drillEnd is how a drill has ended. It is a DrillResult without the name.
type drillEnd struct {
	outcome DrillOutcome
	reason  string
}

var drillCompleted = drillEnd{outcome: DrillCompleted}

func drillSkipped(reason string) drillEnd   { return drillEnd{DrillSkipped, reason} }
func drillAbandoned(reason string) drillEnd { return drillEnd{DrillAbandoned, reason} }

// failDrill fails the run, because the replica at that position has not done in time what a drill has asked for.
func (d *driller) failDrill(replica int, p check.Property, detail string) drillEnd {
	if !d.over() { // a run that was stopped has not given the replica its time
		d.failAt(Liveness, replica, p, detail)
	}
	return drillAbandoned(reasonRunEnded)
}

// The reasons that several drills share.
const (
	reasonRunEnded      = "the run has failed or was stopped"
	reasonUnstable      = "not all members follow a leader that has nothing to finish"
	reasonNoOtherVoter  = "no other voter is running"
	reasonNoSpareVoter  = "the others have no quorum without that voter"
	reasonWarmUpFailed  = "the preparatory writes were slow, or the leader changed"
	reasonPriorities    = "priorities may cause or delay transfers"
	reasonLeaderChanged = "the leader changed, or a process started"
	reasonUnanswered    = "a client's command was not answered"
)

// kind returns the scenario's drill.
func (d *driller) kind() plan.Drill {
	return plan.Drill(slices.Index(plan.DrillNames[:], d.scenario.Drill))
}

// record sets the drill's result. A later call replaces an earlier one.
func (d *driller) record(end drillEnd) {
	d.result.Drill = DrillResult{Name: d.scenario.Drill, Outcome: end.outcome, Reason: end.reason}
}

// begin records the scenario's drill as skipped, which it remains unless the run gets as far as an opportunity.
func (d *driller) begin() {
	kind := d.kind()
	if kind == plan.DrillNone {
		return
	}

	// A saved scenario may name a drill that has no function, because the calm checks the same thing.
	if kind.InCalm() {
		d.record(drillSkipped("it is part of the calm"))
		return
	}
	d.record(drillSkipped(reasonRunEnded))
}

// pending reports whether the run continues, and has a drill that is still to be completed.
func (d *driller) pending() bool {
	kind := d.kind()
	hasDrill := kind != plan.DrillNone && !kind.InCalm()
	return hasDrill && d.result.Drill.Outcome != DrillCompleted && !d.over()
}

// takeFirstOpportunity runs the drill after the cluster has recovered from the faults.
func (d *driller) takeFirstOpportunity() {
	if d.pending() {
		d.runAndRecord()
	}
}

// takeSecondOpportunity runs a drill that has not completed, at the end of the calm.
func (d *driller) takeSecondOpportunity() {
	if !d.pending() {
		return
	}

	// A promotion appends entries. The final checks compare the replicas, so all must have those even if the drill is skipped.
	d.promoteLearners()
	d.recoverAgain()
	if !d.over() {
		d.runAndRecord()
	}
}

// drillVoters is how many voters most drills need: a quorum must remain when one is stopped or isolated.
const drillVoters = 3

// promoteLearners brings the cluster back to drillVoters voters, because the operator often leaves fewer. It checks nothing:
// if it gives up, a drill that lacks voters is skipped.
func (d *driller) promoteLearners() {
	for range drillVoters {
		if !d.await(stableTimeouts, d.stable) {
			return
		}
		leader := &d.hosts[d.leader()]
		c := leader.replica.Core().Configuration()
		if len(c.Voters) >= drillVoters {
			return
		}
		if len(c.Planned) > 0 {
			return // an earlier change still waits, and this one would wait behind it
		}

		members := d.members(leader)
		learner := slices.IndexFunc(members, func(h *host) bool { return !spec.Votes(&c, h.id) })
		if learner < 0 {
			return
		}
		d.sendAndAwait(plan.OpPromote, leader, 0, core.Operation{Kind: confchange.Promote, ID: members[learner].id})
	}
}

// runAndRecord runs the scenario's drill if its time bounds apply, records its end, and lets the cluster recover from it.
func (d *driller) runAndRecord() {
	kind := d.kind()
	if reason := d.whyUnbounded(kind); reason != "" {
		d.record(drillSkipped(reason))
		return
	}

	end := d.runWhenStable(kind)
	if d.over() {
		d.record(drillAbandoned(reasonRunEnded)) // whatever the drill has returned, because any check may have failed meanwhile
		return
	}
	d.record(end)
	if end == drillCompleted {
		d.mark(check.MarkDrilled) // a coverage mark
	}

	// The drill may have stopped or isolated a replica.
	d.recoverAgain()
}

// whyUnbounded returns why a correct cluster might now exceed the time bounds of a drill, or "" if they apply.
func (d *driller) whyUnbounded(kind plan.Drill) string {
	s := d.scenario

	// These hold for the whole run, so they rule out both opportunities.
	if s.HugeBytes != 0 && kind != plan.DrillStream { // only that drill's bound grows with the size of a snapshot
		return "snapshots are huge"
	}
	if rareHeartbeats(s) { // one late heartbeat may cause an election
		return "heartbeats are rare"
	}
	if d.permanentFaultsEnded {
		return ""
	}

	// These rule out only the first opportunity.
	switch {
	case s.SlowDisk.Replica != 0:
		return "a disk stays slow"
	case s.Beyond: // corruptions may destroy more than the cluster can recover
		return "disks may have lost too much"
	case s.LeaveCut != "":
		return "links stay cut"
	case s.Links.BytesPerSecond != 0:
		return "links have little bandwidth"
	}
	return ""
}

// runWhenStable waits until all running members follow a leader that has nothing to finish, and then runs a drill.
func (d *driller) runWhenStable(kind plan.Drill) drillEnd {
	if !d.await(stableTimeouts, d.stable) {
		return drillSkipped(reasonUnstable)
	}
	// A leader may remain from before a corruption, although no replica could be elected now. Such a cluster need not make
	// progress.
	if check.MayStall(d.checker.Standings(), d.links) {
		return drillSkipped("no replica is electable")
	}

	switch kind {
	// One request or one fault, whose effect must follow in time.
	case plan.DrillSnapshot:
		return d.drillRequest(drillAttempts, d.attemptSnapshot)
	case plan.DrillTransfer:
		return d.drillRequest(drillAttempts, d.attemptTransfer)
	case plan.DrillPriority:
		return d.drillRequest(drillAttempts, d.attemptPriority)
	case plan.DrillStop:
		return d.drillRequest(failoverAttempts, d.attemptCrash)
	case plan.DrillIsolate:
		return d.drillRequest(failoverAttempts, d.attemptIsolation)

	// A leader that must pass on its leadership without an election timeout, or a voter that must learn of its removal.
	case plan.DrillResign, plan.DrillRemove, plan.DrillStall:
		return d.drillSuccession(kind)

	// A leader that must keep its quorum by a promotion.
	case plan.DrillLastResort:
		return d.drillLastResort()

	// Drills in which clients write.
	case steadyTrafficDrill: // plan.DrillCalm, which has nothing to do with the calm
		return d.drillWithClients(kind, d.drillSteadyTraffic)
	case plan.DrillCatchUp:
		return d.drillWithClients(kind, d.drillCatchUp)
	case plan.DrillExpire:
		return d.drillWithClients(kind, d.drillExpire)
	case plan.DrillStream:
		return d.drillWithClients(kind, d.drillStream)
	}
	panic("sim: the drill " + d.scenario.Drill + " has no function")
}
