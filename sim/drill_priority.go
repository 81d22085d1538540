package sim

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// Leadership must move to a voter of higher priority once that voter has all committed entries. No client requests that, and
// the cluster works without it, so only this drill checks it, as a part of propertyPromises.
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
// A tick can go without its entry: if the leader's clock is fast, or if the leader refuses the entry, which is a configuration
// change, because the previous one is not committed yet. That may let a faulty leader pass, but fails no correct one.

// These are in election timeouts.
const (
	// priorityWaitTimeouts is how long a leader waits after its election before it transfers leadership for priority. Each
	// such transfer doubles the wait, whatever its outcome, so doubledWaitTimeouts precedes a second one.
	priorityWaitTimeouts = 8
	doubledWaitTimeouts  = 2 * priorityWaitTimeouts

	// takeoverTimeouts is how long the target may take to lead: the leader's wait, the request that sets the priority, and the
	// transfer.
	takeoverTimeouts = priorityWaitTimeouts + 2*drillTimeouts
)

// attemptPriority gives a voter priority 1. That voter must then lead within takeoverTimeouts.
//
// The run fails only if every attempt misses that bound, and a correct leader meets it in the first, unless something else
// intervenes. So only the first attempt needs the bound's assumptions to hold. The later ones are merely further chances.
func (d *driller) attemptPriority(a attempt) drillEnd {
	leader := a.leader
	before := leader.replica.Core().Configuration()
	target := d.otherVoter(&before, leader.id)
	if target == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}

	// The bound assumes that the leader's wait has not doubled. A replica may remember a doubling after the priorities are gone.
	// So there must never have been any: neither the scenario's, nor those of an earlier run of this drill.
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

	if leader.replica == nil {
		return drillAbandoned(reasonLeaderChanged) // its process has ended
	}

	// Even a stable cluster can have a membership change that waits to promote an unreachable learner. If that has taken effect
	// meanwhile, it may also have demoted or removed the target.
	if d.promotedSince(&before) {
		return drillAbandoned("a planned promotion has changed the voters")
	}
	return d.retryOrFail(a, propertyPromises, allowedTimeouts, fmt.Sprintf("replica %d has a higher priority", target))
}

// A priorityLoad appends the entries of one attempt, and watches for the takeover. Each entry is a configuration change that
// gives the target priority 1, and a new address.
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
		// Each round handles one tick of the leader: it runs until just before that tick, may add an entry, and runs past it.
		if l.targetLeads() {
			return true, takeoverTimeouts
		}
		if l.snapshotHasSpoiledTransfer() {
			// The load ends, and the time starts over. It includes the doubled wait before the leader's second transfer.
			const timeouts = takeoverTimeouts + doubledWaitTimeouts
			return d.await(timeouts, l.targetLeads), timeouts
		}

		// A request takes no time to reach the leader, so the entry is in its log, and not yet in the target's, at the tick.
		justBeforeTick := l.leader.clock.Next - 1
		d.runUntil(max(d.now, justBeforeTick))
		if l.leader.replica == nil {
			break
		}
		l.maybeAddEntry()
		if d.now >= deadline {
			break
		}

		// If the leader's clock is fast, this passes a second tick too, which then gets no entry.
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
	raft.Peers(func(p *core.Progress) {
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
