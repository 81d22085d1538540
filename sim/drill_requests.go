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

// The drills of this file make one request, or inject one fault, and wait for its effect.

// A drillTask is what a drill waits for.
type drillTask struct {
	what string      // the request, for the text of a failure
	done func() bool // is polled once in each tick
	// undo, if not nil, ends the drill's fault. obsolete, if not nil, returns why the task no longer applies, or "".
	undo     func()
	obsolete func() string
}

// A taskStarter begins the task of a drill at the leader. try counts from 1. It returns nil, and how the drill ends, if it
// cannot.
type taskStarter func(leader *host, try int) (*drillTask, drillEnd)

// drillRequest gives a task that many election timeouts, and fails the run if it is not done in any of the tries.
func (d *driller) drillRequest(timeouts uint64, tries int, start taskStarter) drillEnd {
	d.steady = steadyLeader{} // the leader is about to lose its leadership
	for try := 1; d.stable(); try++ {
		leader := &d.hosts[d.leader()]
		task, end := start(leader, try)
		if task == nil {
			return end
		}

		done := d.await(timeouts, task.done)
		if task.undo != nil && !d.over() {
			task.undo()
		}
		if done {
			return drillCompleted
		}
		if task.obsolete != nil && task.obsolete() != "" {
			return drillAbandoned(task.obsolete())
		}
		if try == tries {
			return d.failDrill(leader.index, PropertyPromises, fmt.Sprintf(
				"%s; it was not so within %d election timeouts, %d times in a row", task.what, timeouts, tries))
		}
	}
	return drillAbandoned(reasonUnstable)
}

// requestSnapshot calls the leader's TakeSnapshot.
func (d *driller) requestSnapshot(leader *host, _ int) (*drillTask, drillEnd) {
	upto := leader.replica.Core().Status().Applied
	if leader.machineDisk != nil { // a marker leaves out the last entry
		upto = max(upto, 1) - 1
	}
	d.queue.push(d.now, eventSnapshot, uint8(leader.index), leader.incarnation)
	return &drillTask{
		what: fmt.Sprintf("it was asked for a snapshot up to entry %d", upto),
		done: func() bool { return leader.replica == nil || leader.replica.Core().Status().Snapshot.Index >= upto },
	}, drillEnd{}
}

// requestTransfer asks the leader to transfer leadership to another voter.
func (d *driller) requestTransfer(leader *host, try int) (*drillTask, drillEnd) {
	c := leader.replica.Core().Configuration()
	target, address := d.otherVoter(&c, leader.id), fmt.Sprint("drill.", try)
	if target == 0 {
		return nil, drillSkipped(reasonNoOtherVoter)
	}
	if !d.warmUp(leader, address) {
		return nil, drillAbandoned(reasonWarmUpFailed)
	}

	if d.source.Chance(d.stream("drill/in-vain", 0, 0), 1, 2) {
		d.failTransfer(leader, target)
	}
	if d.scenario.ElectionTicks%2 == 0 {
		d.changeAddress(leader, address) // the target then lacks an entry, and must get it first
	}
	d.operator.send(plan.OpTransfer, leader.index, core.Change{}, target)
	return &drillTask{
		what: fmt.Sprintf("it was asked to transfer leadership to replica %d", target),
		done: func() bool { return d.hosts[target-1].role.role == core.RoleLeader },
	}, drillEnd{}
}

// failTransfer makes a leader transfer to an unreachable replica. The leader must abort the transfer and continue, but
// its lease is void, because the target may have received TimeoutNow.
func (d *driller) failTransfer(leader *host, to core.ReplicaID) {
	if !d.dispensable(int(to) - 1) {
		return
	}
	d.isolate(int(to) - 1)
	d.operator.send(plan.OpTransfer, leader.index, core.Change{}, to)
	d.await(drillTimeouts, func() bool { return false })
	d.partition(nil)
	d.await(1, func() bool { return false }) // until the leader is in contact with it again
	d.await(electTimeouts, d.stable)
}

// changeAddress has the leader append an entry, without a client: it changes its own address. The result reports whether
// all running members have told their hosts the new one.
func (d *driller) changeAddress(leader *host, address string) (announced func() bool) {
	c := leader.replica.Core().Configuration()
	d.drilled = drilled{id: leader.id, address: address}
	update := core.Operation{Kind: confchange.Update, ID: leader.id, Address: address}
	d.operator.send(plan.OpUpdate, leader.index, core.Change{Operations: []core.Operation{update}}, 0)

	return func() bool {
		return !slices.ContainsFunc(spec.Members(&c), func(id core.ReplicaID) bool {
			return d.hosts[id-1].replica != nil && d.drilled.announcedTo&bitOf(id) == 0
		})
	}
}

// warmUpWrites is how many fast writes precede a transfer. The estimate of a disk's latency loses a quarter with each, so
// they bring it down to a tenth.
const warmUpWrites = 8

// warmUp commits a few changes, because a replica whose disk was slow does not take over until some writes have been
// fast. It reports whether the cluster is stable afterwards, with the same leader.
func (d *driller) warmUp(leader *host, address string) bool {
	for k := range warmUpWrites {
		// All members may report a change before it is committed, and the next change must wait for the commit.
		announced := d.changeAddress(leader, fmt.Sprint(address, ".", k))
		if !d.await(drillTimeouts, func() bool { return announced() && d.stable() }) {
			return false
		}
	}
	return leader.role.role == core.RoleLeader
}

// crashLeader ends the leader's process.
func (d *driller) crashLeader(leader *host, _ int) (*drillTask, drillEnd) {
	if reason := d.irreplaceable(leader); reason != "" {
		return nil, drillSkipped(reason)
	}
	leader.stop(downCrash)
	return &drillTask{
		what: "its process ended, and another replica was to lead",
		done: func() bool { return d.replaced(leader) },
		undo: func() { d.restart(leader.index, leader.incarnation) },
	}, drillEnd{}
}

// isolateLeader cuts all links of the leader.
func (d *driller) isolateLeader(leader *host, _ int) (*drillTask, drillEnd) {
	if reason := d.irreplaceable(leader); reason != "" {
		return nil, drillSkipped(reason)
	}
	d.isolate(leader.index)
	return &drillTask{
		what: "it was cut off, another replica was to lead, and it was to notice",
		done: func() bool { return d.replaced(leader) && leader.role.role != core.RoleLeader },
		undo: func() { d.partition(nil) },
	}, drillEnd{}
}

// irreplaceable returns why no other replica could follow the leader in its office, or "".
func (d *driller) irreplaceable(leader *host) string {
	c := leader.replica.Core().Configuration()
	if d.otherVoter(&c, leader.id) == 0 {
		return reasonNoOtherVoter
	}
	if !d.dispensable(leader.index) {
		return reasonNoSpareVoter
	}
	return ""
}

// replaced reports whether another replica leads a later term than that of the former leader.
func (d *driller) replaced(former *host) bool {
	l := d.leader()
	return l >= 0 && l != former.index && d.hosts[l].role.term > former.role.term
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

// requestPriority gives a voter the highest priority.
func (d *driller) requestPriority(leader *host, try int) (*drillTask, drillEnd) {
	before := leader.replica.Core().Configuration()
	target := d.otherVoter(&before, leader.id)
	if target == 0 {
		return nil, drillSkipped(reasonNoOtherVoter)
	}
	// After a failed attempt a leader waits long before the next, even if the priorities have changed since.
	if mayHavePriorities(d.scenario) || (try == 1 && d.gavePriority) {
		return nil, drillSkipped(reasonPriorities)
	}
	if !d.warmUp(leader, fmt.Sprint("drill.", try)) {
		return nil, drillAbandoned(reasonWarmUpFailed)
	}

	d.gavePriority = true
	return &drillTask{
		what: fmt.Sprintf("replica %d has a higher priority", target),
		done: d.prefer(leader.index, target),
		obsolete: func() string {
			if d.promotedSince(&before) { // the priority was meant for the earlier voters
				return "a planned promotion has changed the voters"
			}
			return ""
		},
	}, drillEnd{}
}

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

// promotedSince reports whether the leader has carried out a promotion that an earlier configuration had only planned.
func (d *driller) promotedSince(before *core.Configuration) bool {
	l := d.leader()
	if l < 0 {
		return false
	}
	voters := d.hosts[l].replica.Core().Configuration().Voters
	return slices.ContainsFunc(voters, func(id core.ReplicaID) bool { return spec.Promotes(before, id) && !spec.Votes(before, id) })
}

// mayHavePriorities reports whether a leader in this scenario can have had a voter to prefer.
func mayHavePriorities(s *Scenario) bool {
	return plan.MayHavePriorities(s.Priorities, s.Operator.Requests)
}
