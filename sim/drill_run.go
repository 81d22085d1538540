package sim

import (
	"math/bits"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// While faults are active, any request may be refused or take long, so no check notices a replica that never complies.
// A drill asks the recovered cluster for one thing, such as a leadership transfer, which must then happen in time.
//
// A drill is first tried right after the recovery, when some replicas may stay down and links may be slow. If those
// permanent faults keep it from completing, it is tried again at the end of the calm, which has none. Each try ends in
// one of four ways, and the function of a drill says which at each return:
//
//	drillCompleted     The cluster did it in time.
//	drillSkipped       The drill did not begin, because this cluster cannot do it, or no time bound applies.
//	drillAbandoned     It began, but has no verdict: its preparation failed, or something else intervened.
//	failDrill          The cluster did not do it in time, and the run fails.
//
// Only a completed drill has checked anything, so Tally.Drill reports the outcome, and a hunt counts them.

// A driller runs the drill of a scenario, and its calm.
type driller struct {
	*clusterMonitor
	operator *operator
	settings *settings

	// permanentFaultsEnded is set from the beginning of the calm.
	permanentFaultsEnded bool
	// gavePriority is set once the priority drill has given a voter its priority.
	gavePriority bool
}

// These are in election timeouts, except drillTries.
const (
	// drillTimeouts is how long a request may take.
	drillTimeouts = 2
	// electTimeouts is how long an election may take, because votes may split.
	electTimeouts = 20
	// stableTimeouts is how long a drill waits for all members to follow the leader of a recovered cluster.
	stableTimeouts = 6
	// drillTries is how often a request is repeated, because something else may intervene, such as a transfer to a voter
	// of higher priority.
	drillTries = 3
)

// A drillEnd is how a drill has ended. It is a DrillResult without the name.
type drillEnd struct {
	outcome DrillOutcome
	reason  string
}

var drillCompleted = drillEnd{outcome: DrillCompleted}

func drillSkipped(reason string) drillEnd   { return drillEnd{DrillSkipped, reason} }
func drillAbandoned(reason string) drillEnd { return drillEnd{DrillAbandoned, reason} }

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

// failDrill fails the run, because the replica at that position has not done in time what a drill has asked for.
func (d *driller) failDrill(replica int, p check.Property, detail string) drillEnd {
	if !d.over() { // a run that was stopped has had no time for it
		d.failAt(Liveness, replica, p, detail)
	}
	return drillAbandoned(reasonRunEnded)
}

func (d *driller) kind() plan.Drill {
	return plan.Drill(slices.Index(plan.DrillNames[:], d.scenario.Drill))
}

// begin records the scenario's drill as skipped, which it remains unless the run gets that far.
func (d *driller) begin() {
	switch kind := d.kind(); {
	case kind == plan.DrillNone:
	case kind.InCalm():
		d.record(drillSkipped("it is part of the calm"))
	default:
		d.record(drillSkipped(reasonRunEnded))
	}
}

func (d *driller) record(end drillEnd) {
	d.result.Drill = DrillResult{Name: d.scenario.Drill, Outcome: end.outcome, Reason: end.reason}
}

// pending reports whether the run has a drill that is still to be completed.
func (d *driller) pending() bool {
	kind := d.kind()
	return kind != plan.DrillNone && !kind.InCalm() && d.result.Drill.Outcome != DrillCompleted && !d.over()
}

// run tries the scenario's drill, and lets the cluster recover from it.
func (d *driller) run() {
	if !d.pending() {
		return
	}
	kind := d.kind()
	if reason := d.unbounded(kind); reason != "" {
		d.record(drillSkipped(reason))
		return
	}

	end := d.try(kind)
	if d.over() {
		d.record(drillAbandoned(reasonRunEnded))
		return
	}
	d.record(end)
	if end == drillCompleted {
		d.mark(check.MarkDrilled)
	}
	d.recoverAgain()
}

// runAgain gives a drill that has not completed its second try, at the end of the calm.
func (d *driller) runAgain() {
	if d.pending() {
		d.promoteLearners()
		d.recoverAgain() // the final checks compare the replicas, even if the drill is skipped
		d.run()
	}
}

// promoteLearners brings the cluster back to three voters, as far as it has learners. Most drills need that many, and the
// operator often leaves fewer. The drill notices if that fails.
func (d *driller) promoteLearners() {
	const votersWanted = 3
	for range votersWanted {
		if !d.await(stableTimeouts, d.stable) {
			return
		}
		leader := &d.hosts[d.leader()]
		c, members := leader.replica.Core().Configuration(), d.members(leader)
		learner := slices.IndexFunc(members, func(h *host) bool { return !spec.Votes(&c, h.id) })
		if len(c.Voters) >= votersWanted || len(c.Planned) > 0 || learner < 0 {
			return
		}
		d.ask(plan.OpPromote, leader, 0, core.Operation{Kind: confchange.Promote, ID: members[learner].id})
	}
}

// unbounded returns why messages or disks may now take too long for the time bounds of a drill, or "".
func (d *driller) unbounded(kind plan.Drill) string {
	switch s := d.scenario; {
	case s.HugeBytes != 0 && kind != plan.DrillStream:
		return "snapshots are huge"
	case rareHeartbeats(s):
		return "heartbeats are rare"
	case d.permanentFaultsEnded:
		return ""
	case s.SlowDisk.Replica != 0:
		return "a disk stays slow"
	case s.Beyond:
		return "disks may have lost too much"
	case s.LeaveCut != "":
		return "links stay cut"
	case s.Links.BytesPerSecond != 0:
		return "links have little bandwidth"
	}
	return ""
}

// try runs a drill, once the cluster is stable.
func (d *driller) try(kind plan.Drill) drillEnd {
	if !d.await(stableTimeouts, d.stable) {
		return drillSkipped(reasonUnstable)
	}
	// A cluster can look stable and still be unable to commit, if it has not been asked to.
	if check.MayStall(d.checker.Standings(), d.links) {
		return drillSkipped("no replica is electable")
	}

	switch kind {
	case plan.DrillSnapshot:
		return d.drillRequest(drillTimeouts, drillTries, d.requestSnapshot)
	case plan.DrillTransfer:
		return d.drillRequest(drillTimeouts, drillTries, d.requestTransfer)
	case plan.DrillPriority:
		return d.drillRequest(preferTimeouts, drillTries, d.requestPriority)
	case plan.DrillStop:
		return d.drillRequest(electTimeouts, 1, d.crashLeader)
	case plan.DrillIsolate:
		return d.drillRequest(electTimeouts, 1, d.isolateLeader)
	case plan.DrillResign, plan.DrillRemove, plan.DrillStall:
		return d.drillSuccession(kind)
	case plan.DrillCalm:
		return d.drillClients(kind, d.drillSteadyTraffic)
	case plan.DrillCatchUp:
		return d.drillClients(kind, d.drillCatchUp)
	case plan.DrillExpire:
		return d.drillClients(kind, d.drillExpire)
	case plan.DrillStream:
		return d.drillClients(kind, d.drillStream)
	}
	panic("sim: the drill " + d.scenario.Drill + " has no function")
}

// recoverAgain waits for another recovery. The result of the run keeps the times of the first.
func (d *driller) recoverAgain() {
	took, bound := d.result.RecoveryTicks, d.result.RecoveryBoundTicks
	d.recovery = check.Recovery{HealedAt: d.now}
	d.awaitRecovery()
	d.result.RecoveryTicks, d.result.RecoveryBoundTicks = took, bound
}

// stable reports whether all members follow a leader that has nothing left to finish.
func (d *driller) stable() bool {
	l := d.leader()
	return l >= 0 && d.followedByMembers(l) && d.settled()
}

// await runs the world until done returns true. It reports false if that takes more than the given number of election
// timeouts, or if the run is over.
func (d *driller) await(timeouts uint64, done func() bool) bool {
	deadline := d.now + timeouts*electionNanos(d.scenario)
	for !d.over() {
		if done() {
			return true
		}
		if d.now >= deadline {
			return false
		}
		d.runUntil(d.now + d.scenario.TickNanos)
	}
	return false
}

// dispensable reports whether the others could elect a leader and commit without the replica at that position.
func (d *driller) dispensable(replica int) bool {
	standings := d.checker.Standings()
	standings[replica].Up = false
	return !check.MayStall(standings, d.links)
}

// otherVoter draws a running voter other than id. It returns zero if there is none.
func (d *driller) otherVoter(c *core.Configuration, id core.ReplicaID) core.ReplicaID {
	var set uint64
	for _, v := range c.Voters {
		if v != id && d.hosts[v-1].replica != nil {
			set |= 1 << v
		}
	}
	if set == 0 {
		return 0
	}
	return core.ReplicaID(nth(set, d.source.Choose(d.stream("drill/target", 0, 0), bits.OnesCount64(set))))
}
