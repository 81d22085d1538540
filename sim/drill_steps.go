package sim

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// This file has the steps from which the drills and the calm are built: to wait, to send a request, and to choose a replica.
//
// A drill is ordinary sequential code that drives the simulation. Virtual time passes only while it waits, and all the usual
// checks keep running meanwhile. So after any wait, the leader may have changed, and the run may be over: it has failed, or
// its options have stopped it. Except for recoverAgain, a step that runs out of time does not fail the run. It only reports
// that, and its caller decides whether that is a violation.
//
// For example, let an election timeout be 10 ticks. Then await(2, done) calls done at the ticks 0, 1, ..., 20, and returns
// true as soon as done does. Otherwise it returns false at tick 20.
//
// An int that names a replica is its position in world.hosts, which is its id minus 1.

// The time limits that several drills share, in election timeouts.
const (
	// drillTimeouts is how long a request may take.
	drillTimeouts = 2
	// electTimeouts is how long an election may take. It allows for many rounds, because votes may split.
	electTimeouts = 20
	// stableTimeouts is how long a drill waits for all members to follow the leader of a recovered cluster.
	stableTimeouts = 6
)

// drillAttempts is how often a drill is attempted, because something else may intervene, such as a transfer to a voter of
// higher priority.
const drillAttempts = 3

// await runs the world until done returns true, and calls done once in each tick. It reports false if that takes more than
// the given number of election timeouts, or if the run is over.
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

// idle runs the world for the given number of election timeouts, or until the run is over.
func (d *driller) idle(timeouts uint64) {
	d.await(timeouts, func() bool { return false })
}

// stays runs the world for the given number of election timeouts, and reports whether leader has led the same term
// throughout. It returns false as soon as it has not, or the run is over.
func (d *driller) stays(leader int, timeouts uint64) bool {
	term := d.hosts[leader].role.term
	changed := d.await(timeouts, func() bool { return d.leader() != leader || d.hosts[leader].role.term != term })
	return !changed && !d.over()
}

// recoverAgain waits until the cluster has a leader and its replicas have converged, as it must after the healing. It fails
// the run if that exceeds the bound of PropertyRecovery. The run's result keeps the times of the first recovery.
func (d *driller) recoverAgain() {
	firstTicks := d.result.RecoveryTicks
	firstBoundTicks := d.result.RecoveryBoundTicks

	d.recovery = check.Recovery{HealedAt: d.now}
	d.awaitRecovery()

	d.result.RecoveryTicks = firstTicks
	d.result.RecoveryBoundTicks = firstBoundTicks
}

// stable reports whether all running members follow a leader that has no transfer in progress, and no membership change that it
// could finish. A change may still be planned, and wait for an unreachable replica. No member of a stable cluster has a disk that
// was wiped or rolled back (host.lost).
func (d *driller) stable() bool {
	l := d.leader()
	return l >= 0 && d.followedByMembers(l) && d.settled() // settled tests for transfers and changes
}

// allowLeaderChange suspends the check of propertyLeaderKept, which fails a run whose leader steps down without a cause
// after the healing. The check resumes once a recovery has seen all members follow one leader for a while.
func (d *driller) allowLeaderChange() {
	d.steady = steadyLeader{} // the check forgets which leader it is watching
}

// sendAndAwait sends an administrative request to h, and returns the answer. Its Kind is zero if none has come within
// drillTimeouts. target is the target of a transfer, and operations are those of a membership change.
func (d *driller) sendAndAwait(kind plan.Request, h *host, target core.ReplicaID, operations ...core.Operation) replica.Answer {
	d.drilled = drilled{} // the monitor of h stores the answer there
	d.operator.send(kind, h.index, core.Change{Operations: operations}, target)
	d.await(drillTimeouts, func() bool { return d.drilled.answer.Kind != 0 })
	return d.drilled.answer
}

// members returns the running members of the leader's configuration, including the leader. It leaves out one whose disk was
// wiped or rolled back, because the leader must not rely on that replica again.
func (d *driller) members(leader *host) (members []*host) {
	c := leader.replica.Core().Configuration()
	for _, id := range spec.Members(&c) {
		if h := &d.hosts[id-1]; h.replica != nil && !h.lost {
			members = append(members, h)
		}
	}
	return members
}

// otherVoter draws a running voter other than id. It returns zero if there is none. The cluster must be stable,
// so that the voter has the disk on which the leader relies.
func (d *driller) otherVoter(c *core.Configuration, id core.ReplicaID) core.ReplicaID {
	var candidates uint64 // bit v stands for the replica with id v
	for _, v := range c.Voters {
		if v != id && d.hosts[v-1].replica != nil {
			candidates |= 1 << v
		}
	}
	if candidates == 0 {
		return 0
	}

	k := d.source.Choose(d.stream("drill/target", 0, 0), bits.OnesCount64(candidates))
	return core.ReplicaID(nth(candidates, k))
}

// dispensable reports whether the others could elect a leader and commit without the replica at that position.
func (d *driller) dispensable(replica int) bool {
	standings := d.checker.Standings() // a copy of what each disk holds, and of which replicas are up
	standings[replica].Up = false
	return !check.MayStall(standings, d.links)
}

// startsAndStops returns a number that grows whenever a process starts or stops. A drill compares two results.
func (d *driller) startsAndStops() (n uint64) {
	for i := range d.hosts {
		n += uint64(d.hosts[i].incarnation)
	}
	return n
}
