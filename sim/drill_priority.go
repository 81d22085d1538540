package sim

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// Leadership must move to a voter of higher priority once that voter has all committed entries. No client requests that, and
// the cluster works without it, so only this drill checks it, as a part of PropertyPromises.
//
// The promise also holds under load, when no follower ever has the leader's whole log. A leader that waited for the whole log
// would pass in an idle cluster. So the drill gives one voter, the target, the highest priority, and keeps it one entry short
// whenever the leader looks, which is at the leader's ticks. For example:
//
//	                            leader's last entry    target's match index
//	shortly before tick 5       20                     20                      the drill adds an entry
//	tick 5                      21                     20                      the leader may begin the transfer
//	shortly before tick 6       21                     21                      the drill adds an entry
//
// A leader that has begun the transfer refuses further entries, so the target then catches up and takes over.

// These are in election timeouts.
const (
	// firstPreferenceTimeouts is how long a leader waits after its election before it transfers leadership for priority.
	// Each failed transfer doubles the wait, so the second comes secondPreferenceTimeouts after the first.
	firstPreferenceTimeouts  = 8
	secondPreferenceTimeouts = 2 * firstPreferenceTimeouts

	// preferTimeouts is how long the target may take to lead: the leader's wait, the request that sets the priority, and the
	// transfer.
	preferTimeouts = firstPreferenceTimeouts + 2*drillTimeouts
)

// attemptPriority gives a voter the highest priority. That voter must then lead within preferTimeouts.
func (d *driller) attemptPriority(a attempt) drillEnd {
	leader := a.leader
	before := leader.replica.Core().Configuration()
	target := d.otherVoter(&before, leader.id)
	if target == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}

	// Transfers for priority that have failed before this drill make the leader wait for longer than preferTimeouts, even if
	// the priorities have changed since. They may stem from the scenario, or from this drill's run before the calm.
	if mayHavePriorities(d.scenario) {
		return drillSkipped(reasonPriorities)
	}
	if a.number == 1 && d.gavePriority {
		return drillSkipped(reasonPriorities)
	}
	if !d.warmUp(leader, fmt.Sprint("drill.", a.number)) {
		return drillAbandoned(reasonWarmUpFailed)
	}

	d.gavePriority = true
	if newPriorityLoad(d, leader, &d.hosts[target-1]).awaitTakeover() {
		return drillCompleted
	}
	if d.promotedSince(&before) { // the target was chosen among the earlier voters
		return drillAbandoned("a planned promotion has changed the voters")
	}
	return d.retryOrFail(a, PropertyPromises, preferTimeouts, fmt.Sprintf("replica %d has a higher priority", target))
}

// A priorityLoad is the load of one attempt. Each of its entries gives the target priority 1, and a new address.
type priorityLoad struct {
	d              *driller
	leader, target *host
	updates        int // counts the entries requested

	// These are the counts from before the attempt: the snapshots that the target had received, and the transfers that the
	// leader had aborted.
	installsBefore, abortsBefore int
}

func newPriorityLoad(d *driller, leader, target *host) *priorityLoad {
	return &priorityLoad{d: d, leader: leader, target: target, installsBefore: target.installs, abortsBefore: leader.aborts}
}

// awaitTakeover runs the world under the load, and reports whether the target leads in time.
func (l *priorityLoad) awaitTakeover() bool {
	d := l.d
	deadline := d.now + preferTimeouts*electionNanos(d.scenario)
	for !d.over() {
		if l.targetLeads() {
			return true
		}

		// A leader that compacts its log at once turns the drill's entries into snapshots, and a voter rightly declines a
		// transfer while it installs one. So the load ends, and the leader's second transfer must succeed.
		if l.target.installs > l.installsBefore && l.leader.aborts > l.abortsBefore {
			return d.await(preferTimeouts+secondPreferenceTimeouts, l.targetLeads)
		}

		d.runUntil(max(d.now, l.leader.clock.Next-1)) // until a nanosecond before the leader's next tick
		l.maybeAddEntry()
		if d.now >= deadline {
			return false
		}
		d.runUntil(d.now + d.scenario.TickNanos)
	}
	return false
}

func (l *priorityLoad) targetLeads() bool { return l.target.role.role == core.RoleLeader }

// maybeAddEntry requests the first entry, which sets the priority, or another one if the target has the leader's whole log.
func (l *priorityLoad) maybeAddEntry() {
	if l.updates > 0 && !l.targetHasWholeLog() {
		return
	}

	l.updates++
	update := core.Operation{Kind: confchange.Update, ID: l.target.id, Priority: 1, Address: fmt.Sprint("preferred.", l.updates)}
	l.d.operator.send(plan.OpUpdate, l.leader.index, core.Change{Operations: []core.Operation{update}}, 0)
}

// targetHasWholeLog reports whether the leader knows that the target has all of its entries.
func (l *priorityLoad) targetHasWholeLog() (whole bool) {
	raft := l.leader.replica.Core()
	raft.Peers(func(p *progress.Progress) {
		if p.ID == l.target.id {
			whole = p.Match == raft.Status().Last.Index
		}
	})
	return whole
}

// promotedSince reports whether the leader has carried out a promotion that an earlier configuration had only planned.
func (d *driller) promotedSince(before *core.Configuration) bool {
	l := d.leader()
	if l < 0 {
		return false
	}

	wasOnlyPlanned := func(id core.ReplicaID) bool { return spec.Promotes(before, id) && !spec.Votes(before, id) }
	return slices.ContainsFunc(d.hosts[l].replica.Core().Configuration().Voters, wasOnlyPlanned)
}

// mayHavePriorities reports whether a founder of the scenario has a priority, or its operator may give one to a member.
func mayHavePriorities(s *Scenario) bool {
	return plan.MayHavePriorities(s.Priorities, s.Operator.Requests)
}
