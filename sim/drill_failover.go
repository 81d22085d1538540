package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
)

// The recovery after the faults may succeed without an election, if the last leader has survived. The two drills of this file
// force one: they take the leader away from a stable cluster. Within electTimeouts, which is 20 election timeouts:
//
//	drill      fault                       what must happen                          property
//	stop       the leader's process ends   another replica leads a later term        Election Progress
//	isolate    all its links are cut       the same                                  Election Progress
//	                                       and the old leader no longer leads        Majority Heard
//
// For example, replica 1 of three leads term 4, and is cut off at tick 0. With an election timeout of 10 ticks, replica 2 or 3
// must lead term 5 or a later one by tick 200, and replica 1 must have stepped down by then.
//
// Each drill ends its fault before it returns, so that the cluster can recover.

// failoverAttempts is 1, because electTimeouts already allows for many elections.
const failoverAttempts = 1

// attemptCrash is the drill "stop". It ends the leader's process, and waits for a successor.
func (d *driller) attemptCrash(a attempt) drillEnd {
	leader := a.leader
	if reason := d.whyIrreplaceable(leader); reason != "" {
		return drillSkipped(reason)
	}

	leader.stop(downCrash)
	replaced := d.await(electTimeouts, func() bool { return d.replaced(leader) })
	if !d.over() {
		d.restart(leader.index, leader.incarnation)
	}

	if replaced {
		return drillCompleted
	}
	return d.retryOrFail(a, propertyElectionProgress, electTimeouts, "its process ended, and another replica was to lead")
}

// attemptIsolation is the drill "isolate". It cuts all links of the leader, and waits until that has a successor and has
// stepped down.
func (d *driller) attemptIsolation(a attempt) drillEnd {
	leader := a.leader
	if reason := d.whyIrreplaceable(leader); reason != "" {
		return drillSkipped(reason)
	}

	d.isolate(leader.index)
	steppedDown := func() bool { return leader.role.role != core.RoleLeader }
	failedOver := d.await(electTimeouts, func() bool { return d.replaced(leader) && steppedDown() })
	if !d.over() {
		d.partition(nil)
	}

	if failedOver {
		return drillCompleted
	}
	property := propertyElectionProgress
	if !steppedDown() {
		property = check.PropertyAudience // its name in reports is Majority Heard
	}
	return d.retryOrFail(a, property, electTimeouts, "it was cut off, another replica was to lead, and it was to notice")
}

// whyIrreplaceable returns why no other replica could be elected without the leader, or "" if one could.
func (d *driller) whyIrreplaceable(leader *host) string {
	c := leader.replica.Core().Configuration()
	if d.otherVoter(&c, leader.id) == 0 { // the drawn voter is not used, but the draw is among the decisions of saved runs
		return reasonNoOtherVoter
	}
	if !d.dispensable(leader.index) {
		return reasonNoSpareVoter
	}
	return ""
}

// replaced reports whether another replica leads a later term than former's. If former has stopped, its host still has its
// last term. An isolated replica stays in the term that it has led, because it needs a quorum of pre-votes to begin another.
func (d *driller) replaced(former *host) bool {
	l := d.leader()
	return l >= 0 && l != former.index && d.hosts[l].role.term > former.role.term
}
