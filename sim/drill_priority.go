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
// would pass in an idle cluster. So the drill gives one voter, the target, priority 1 where all others have 0. A leader looks
// for such a voter at its ticks, so the drill appends an entry just before a tick if the target has the whole log. For example:
//
//	                            leader's last entry    target's match index
//	shortly before tick 5       20                     20                      the drill adds an entry
//	tick 5                      21                     20                      the leader may begin the transfer
//	shortly before tick 6       21                     21                      the drill adds an entry
//
// A leader that has begun the transfer refuses further entries, so the target then catches up and takes over.
//
// The load may miss a tick; see awaitTakeover. That can let a leader that waits for the whole log pass, but fails no correct one.

// These are in election timeouts.
const (
	// priorityWaitTimeouts is how long a leader waits after its election before it transfers leadership for priority.
	// doubledWaitTimeouts is how long it waits after such a transfer has failed, before it begins a second one.
	priorityWaitTimeouts = 8
	doubledWaitTimeouts  = 2 * priorityWaitTimeouts

	// takeoverTimeouts is how long the target may take to lead: the leader's wait, the request that sets the priority, and the
	// transfer.
	takeoverTimeouts = priorityWaitTimeouts + 2*drillTimeouts
)

// attemptPriority gives a voter priority 1. That voter must then lead within takeoverTimeouts.
//
// The bound is derived for the first attempt. The later ones are only further chances before the run fails, and may be harder to
// pass: each draws a target anew, while an earlier target may still have priority 1, and the leader's wait may have doubled.
func (d *driller) attemptPriority(a attempt) drillEnd {
	leader := a.leader
	before := leader.replica.Core().Configuration()
	target := d.otherVoter(&before, leader.id)
	if target == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}

	// The first attempt needs a leader whose wait has never doubled, even if the priorities have changed since. So there must
	// have been no priorities before: neither the scenario's, nor those of this drill at its first opportunity in the run.
	if mayHavePriorities(d.scenario) {
		return drillSkipped(reasonPriorities)
	}
	if a.number == 1 && d.gavePriority {
		return drillSkipped(reasonPriorities)
	}

	// A voter declines to take over until some of its writes have been fast, so the drill commits a few first.
	if !d.warmUp(leader, fmt.Sprint("drill.", a.number)) {
		return drillAbandoned(reasonWarmUpFailed)
	}

	d.gavePriority = true
	load := newPriorityLoad(d, leader, &d.hosts[target-1])
	tookOver, allowedTimeouts := load.awaitTakeover()
	if tookOver {
		return drillCompleted
	}

	// A membership change may wait as a plan until its learner has caught up. It then takes effect as a whole, and may demote
	// or remove the target.
	if d.promotedSince(&before) {
		return drillAbandoned("a planned promotion has changed the voters")
	}
	return d.retryOrFail(a, PropertyPromises, allowedTimeouts, fmt.Sprintf("replica %d has a higher priority", target))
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

// awaitTakeover runs the world under the load. It reports whether the target has taken over, and how many election timeouts
// it had for that.
func (l *priorityLoad) awaitTakeover() (tookOver bool, allowedTimeouts uint64) {
	d := l.d
	deadline := d.now + takeoverTimeouts*electionNanos(d.scenario)
	for !d.over() {
		if l.targetLeads() {
			return true, takeoverTimeouts
		}
		if l.snapshotHasSpoiledTransfer() {
			// The load ends, and the time starts over. It includes the doubled wait before the leader's second transfer.
			const timeouts = takeoverTimeouts + doubledWaitTimeouts
			return d.await(timeouts, l.targetLeads), timeouts
		}

		// The request takes no time to reach the leader, so it arrives a nanosecond before the leader's next tick.
		justBeforeTick := l.leader.clock.Next - 1
		d.runUntil(max(d.now, justBeforeTick))
		l.maybeAddEntry()
		if d.now >= deadline {
			break
		}

		// This passes that tick. If the leader's clock is fast, it passes the following one too, which then gets no entry.
		d.runUntil(d.now + d.scenario.TickNanos)
	}
	return false, takeoverTimeouts
}

// snapshotHasSpoiledTransfer reports whether, during this attempt, the target has received a snapshot and the leader has aborted
// a transfer. A leader that compacts its log at once turns the load into snapshots, and a voter rightly declines a transfer
// while it installs one.
func (l *priorityLoad) snapshotHasSpoiledTransfer() bool {
	return l.target.installs > l.installsBefore && l.leader.aborts > l.abortsBefore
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
