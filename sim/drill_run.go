package sim

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// A driller runs the drill of a scenario: it asks the recovered cluster for one thing, which must happen in time. While
// faults are active, any request may be refused or take long, so only a drill notices a replica that never complies.
type driller struct {
	*clusterMonitor
	operator *operator
	settings *settings
}

// A drill may take drillTimeouts election timeouts. A request is tried drillTries times, because something else may
// intervene, such as a transfer to a voter of higher priority. An election may take electTimeouts, because votes may
// split.
const (
	drillTimeouts = 2
	drillTries    = 3
	electTimeouts = 20
)

// run runs the scenario's drill, and lets the cluster recover from it.
func (d *driller) run() {
	s := d.scenario
	kind := plan.Drill(slices.Index(plan.DrillNames[:], s.Drill))
	// In these scenarios, messages or disks may take too long for the drills' time bounds.
	if kind == plan.DrillNone || s.SlowDisk.Replica != 0 || (s.HugeBytes != 0 && kind != plan.DrillStream) || s.Beyond ||
		s.LeaveCut != "" {
		return
	}
	// A cluster can look stable and still be unable to commit, if it has not been asked to.
	if d.await(6, d.stable) && !check.MayStall(d.checker.Standings(), d.links) {
		d.try(kind)
	}
	if !d.over() {
		d.recoverAgain()
	}
}

// recoverAgain waits for another recovery. The result of the run keeps the times of the first.
func (d *driller) recoverAgain() {
	took, bound := d.result.RecoveryTicks, d.result.RecoveryBoundTicks
	d.recovery = check.Recovery{HealedAt: d.now}
	d.awaitRecovery()
	d.result.RecoveryTicks, d.result.RecoveryBoundTicks = took, bound
}

// try repeats a drill until it succeeds, and fails the run if it does not.
func (d *driller) try(kind plan.Drill) {
	if kind >= plan.DrillResign && kind <= plan.DrillFound {
		d.drillSuccession(kind)
		return
	}
	if kind >= plan.DrillCalm {
		d.count(kind)
		return
	}
	d.steady = steadyLeader{} // the leader is about to lose its leadership
	timeouts, tries := uint64(drillTimeouts), drillTries
	if kind >= plan.DrillStop {
		timeouts, tries = electTimeouts, 1
	}
	if kind == plan.DrillPriority {
		timeouts = preferTimeouts
	}
	for try := 1; d.stable(); try++ {
		leader := d.leader()
		before := d.hosts[leader].replica.Core().Configuration()
		what, done := d.beginDrill(kind, leader, fmt.Sprint("drill.", try))
		if done == nil {
			return
		}
		finished := d.await(timeouts, done)
		d.endDrill(kind, leader)
		switch {
		case d.over():
			return
		case finished:
			d.mark(check.MarkDrilled)
			return
		case kind == plan.DrillPriority && d.promotedSince(&before): // the priority was meant for the earlier voters
			return
		case try == tries:
			d.failAt(Liveness, leader, PropertyPromises, fmt.Sprintf(
				"%s; it was not so within %d election timeouts, %d times in a row", what, timeouts, tries))
			return
		}
	}
}

// promotedSince reports whether the leader has carried out a promotion that an earlier configuration had only planned.
func (d *driller) promotedSince(before *core.Configuration) bool {
	l := d.leader()
	if l < 0 {
		return false
	}
	voters := d.hosts[l].replica.Core().Configuration().Voters
	return slices.ContainsFunc(voters, func(id core.ReplicaID) bool { return spec.Promotes(before, id) && !spec.Votes(before, id) })
}

// stable reports whether all replicas follow a leader that has nothing left to finish.
func (d *driller) stable() bool {
	l := d.leader()
	return l >= 0 && d.followedByAll(l) && d.settled()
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

// beginDrill starts a drill. It returns a description of the request, and a function that reports whether it is done.
// done is nil if the drill is not possible in this cluster.
func (d *driller) beginDrill(kind plan.Drill, leader int, address string) (what string, done func() bool) {
	h := &d.hosts[leader]
	c := h.replica.Core().Configuration()
	other := d.otherVoter(&c, h.id)
	led := func() bool { l := d.leader(); return l >= 0 && l != leader && d.hosts[l].role.term > h.role.term }
	switch kind {
	case plan.DrillTransfer, plan.DrillPriority:
		if !d.warmUp(leader, address) || other == 0 || (kind == plan.DrillPriority && !mayPrefer(d.scenario)) {
			return "", nil
		}
		if kind == plan.DrillPriority {
			return fmt.Sprintf("replica %d has a higher priority", other), d.prefer(leader, other)
		}
		if d.source.Chance(d.stream("drill/in-vain", 0, 0), 1, 2) {
			d.failTransfer(leader, other)
		}
		if d.scenario.ElectionTicks%2 == 0 {
			d.beginDrill(plan.DrillUpdate, leader, address) // the target then lacks an entry, and must get it first
		}
		d.operator.send(plan.OpTransfer, leader, core.Change{}, other)
		return fmt.Sprintf("it was asked to transfer leadership to replica %d", other), func() bool { return d.hosts[other-1].role.role == core.RoleLeader }
	case plan.DrillUpdate:
		d.drilled = drilled{id: h.id, address: address}
		d.operator.send(plan.OpUpdate, leader, core.Change{Operations: []core.Operation{{Kind: confchange.Update,
			ID: h.id, Address: address}}}, 0)
		return "it was asked to change its address, which all members had to report", func() bool {
			missing := 0
			for _, id := range spec.Members(&c) {
				if o := &d.hosts[id-1]; o.replica != nil && d.drilled.announcedTo>>o.index&1 == 0 {
					missing++
				}
			}
			return missing == 0
		}
	case plan.DrillBarrier:
		at := leader
		if other != 0 && d.source.Chance(d.stream("drill/follower", 0, 0), 1, 2) {
			at = int(other) - 1
		}
		d.drilled = drilled{}
		d.operator.send(plan.OpBarrier, at, core.Change{}, 0)
		return fmt.Sprintf("replica %d was asked for a read", at+1), func() bool { return d.drilled.passed }
	case plan.DrillSnapshot:
		upto := h.replica.Core().Status().Applied
		if h.machineDisk != nil { // a marker leaves out the last entry
			upto = max(upto, 1) - 1
		}
		d.queue.push(d.now, eventSnapshot, uint8(leader), h.incarnation)
		return fmt.Sprintf("it was asked for a snapshot up to entry %d", upto), func() bool { return h.replica == nil || h.replica.Core().Status().Snapshot.Index >= upto }
	}
	standings := d.checker.Standings()
	standings[leader].Up = false
	if other == 0 || check.MayStall(standings, d.links) {
		return "", nil
	}
	if kind == plan.DrillStop {
		h.stop(downCrash)
		return "its process ended, and another replica was to lead", led
	}
	d.isolate(leader)
	return "it was cut off, another replica was to lead, and it was to notice", func() bool { return led() && h.role.role != core.RoleLeader }
}

// warmUp commits a few changes, because a replica whose disk was slow does not take over until some writes have been
// fast. It reports whether the cluster is stable afterwards, with the same leader.
func (d *driller) warmUp(leader int, address string) bool {
	for k := range 8 {
		// All members may report a change before it is committed, and the next change must wait for the commit.
		_, told := d.beginDrill(plan.DrillUpdate, leader, fmt.Sprint(address, ".", k))
		if !d.await(drillTimeouts, func() bool { return told() && d.stable() }) {
			return false
		}
	}
	return d.hosts[leader].role.role == core.RoleLeader
}

// failTransfer makes a leader transfer to an unreachable replica. The leader must abort the transfer and continue, but
// its lease is void, because the target may have received TimeoutNow.
func (d *driller) failTransfer(leader int, to core.ReplicaID) {
	standings := d.checker.Standings()
	standings[to-1].Up = false
	if check.MayStall(standings, d.links) {
		return
	}
	d.isolate(int(to) - 1)
	d.operator.send(plan.OpTransfer, leader, core.Change{}, to)
	d.await(drillTimeouts, func() bool { return false })
	d.partition(nil)
	d.await(1, func() bool { return false }) // until the leader is in contact with it again
	d.await(electTimeouts, d.stable)
}

// endDrill undoes what a drill has done to the leader.
func (d *driller) endDrill(kind plan.Drill, leader int) {
	switch kind {
	case plan.DrillStop:
		if !d.over() {
			d.restart(leader, d.hosts[leader].incarnation)
		}
	case plan.DrillIsolate:
		d.partition(nil)
	}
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

// Leadership must move to a voter of higher priority once that voter has all committed entries, even under load, when
// it never has the whole log. No client requests that, and the cluster works without it. So a drill gives one voter the
// highest priority, and gives the leader another entry just before each tick at which that voter would have the whole
// log.

// preferTimeouts is how many election timeouts that may take: 8 after the election, plus a transfer. After a
// failed attempt, the leader waits for preferAgainTimeouts.
const (
	preferTimeouts      = 12
	preferAgainTimeouts = 16
)

// prefer gives a voter the highest priority, and returns a function that reports whether it leads.
func (d *driller) prefer(leader int, id core.ReplicaID) (done func() bool) {
	l, updates := &d.hosts[leader], 0
	target := &d.hosts[id-1]
	installs, aborts := target.installs, l.aborts
	leads := func() bool { return target.role.role == core.RoleLeader }
	return func() bool {
		if leads() {
			return true
		}
		if target.installs > installs && l.aborts > aborts {
			// The leader compacts the drill's entries at once, and a voter declines a transfer while it installs a
			// snapshot. Without more entries, the second attempt must succeed.
			return d.await(preferTimeouts+preferAgainTimeouts, leads)
		}
		d.runUntil(max(d.now, l.clock.Next-1))
		whole := updates == 0
		l.replica.Core().Peers(func(p *progress.Progress) {
			whole = whole || (p.ID == id && p.Match == l.replica.Core().Status().Last.Index)
		})
		if whole {
			updates++
			member := core.Operation{Kind: confchange.Update, ID: id, Priority: 1,
				Address: fmt.Sprint("preferred.", updates)}
			d.operator.send(plan.OpUpdate, leader, core.Change{Operations: []core.Operation{member}}, 0)
		}
		return false
	}
}

// mayPrefer reports whether no leader in this scenario can have had a voter to prefer. After a failed attempt, a leader
// waits long before the next.
func mayPrefer(s *Scenario) bool {
	return len(s.Priorities) == 0 && (len(s.Operator.Requests) <= int(plan.OpUpdate) ||
		s.Operator.Requests[plan.OpUpdate] == 0)
}

// lateTimeouts is how many election timeouts past its deadline a key may exist in a fault-free cluster.
const lateTimeouts = 1

// checkDue checks that no member has a key that should have expired. The cluster must have been fault-free for more
// than lateTimeouts.
func (d *driller) checkDue(leader int) {
	if d.hosts[leader].machine.timer.stopped { // the simulator keeps the leader from firing it, for the followers too
		return
	}
	raft := d.hosts[leader].replica.Core()
	now, c := raft.Status().Clock, raft.Configuration()
	for i := range d.hosts {
		h := &d.hosts[i]
		justStarted := h.clock.Delivered-h.begun < uint64(d.scenario.ElectionTicks)
		if h.replica == nil || justStarted || !spec.Has(&c, h.id) || d.over() {
			continue
		}
		st := h.replica.Core().Status()
		if st.Applied+1 < st.First { // it is still reading old entries back, and so has the keys of that time
			continue
		}

		if due, command := h.machine.Due(); command != nil && due+lateTimeouts*uint64(d.scenario.ElectionTicks) < now {
			d.failAt(Liveness, i, PropertyExpiry, fmt.Sprintf(
				"without faults, it still has a key with the deadline %d, and the clock of the leader shows %d",
				due, now))
		}
	}
}

// drillExpire has a client write a key with a time to live, and checks that it expires in an otherwise idle cluster. It
// reports false if the leader changed.
func (d *driller) drillExpire(leader int) bool {
	if !d.inspector.Expires() {
		return true
	}
	timeouts := 1 + uint64(d.source.Choose(d.stream("drill/expire", 0, 0), 4))
	d.inspector.ForceTTL(timeouts * uint64(d.scenario.ElectionTicks))
	answered := d.operate(0, leader)
	d.inspector.ForceTTL(0)
	if !answered || !d.stays(leader, timeouts+lateTimeouts+1) {
		return false
	}
	d.checkDue(leader)
	return true
}
