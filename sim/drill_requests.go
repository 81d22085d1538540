package sim

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A leader that ignores a request for a snapshot or a transfer violates no safety property, and clients do not notice. So the
// drills of this file make one request to the leader of a stable cluster, in which all running members follow it, and check
// propertyPromises: the request takes effect within drillTimeouts, which is 2 election timeouts.
//
// A correct cluster may miss that deadline once, because something else intervenes. So the run fails only if every attempt
// misses it. For example, with 3 attempts and an election timeout of 10 ticks:
//
//	tick  0    attempt 1 asks replica 1 to transfer leadership to replica 2; a transfer to replica 3 intervenes
//	tick 20    replica 2 does not lead. The cluster is stable, so attempt 2 asks replica 3, for a newly drawn target
//	tick 25    that target leads, and the drill is completed
//
// If the cluster is not stable when an attempt is due, the drill is abandoned. That leaves undetected a request that always
// unsettles the cluster for longer than its deadline, but the recovery after the drill must still succeed.
//
// drill_priority.go and drill_failover.go use the same loop of attempts.

// An attempt says which of a drill's attempts is being made.
type attempt struct {
	leader *host // the leader when the attempt begins
	number int   // counts from 1
	limit  int   // how many attempts the drill may make
}

// drillRetry is what an attempt returns if it has missed its deadline and is not the last. It has no outcome, because no
// drill ends with it.
var drillRetry = drillEnd{reason: "an attempt has missed its deadline"}

// drillRequest calls run until that returns anything but drillRetry, which it must do within limit attempts.
func (d *driller) drillRequest(limit int, run func(attempt) drillEnd) drillEnd {
	d.allowLeaderChange()
	for number := 1; ; number++ {
		if !d.stable() {
			return drillAbandoned(reasonUnstable)
		}
		end := run(attempt{leader: &d.hosts[d.leader()], number: number, limit: limit})
		if end != drillRetry {
			return end
		}
	}
}

// retryOrFail ends an attempt that has missed its deadline of that many election timeouts. It fails the run with the property
// p if the attempt was the last. what describes the request.
func (d *driller) retryOrFail(a attempt, p check.Property, timeouts uint64, what string) drillEnd {
	if a.number < a.limit {
		return drillRetry
	}
	return d.failDrill(a.leader.index, p, fmt.Sprintf(
		"%s; it was not so within %d election timeouts, %d times in a row", what, timeouts, a.limit))
}

// attemptSnapshot calls the leader's TakeSnapshot. Its latest snapshot must then cover what it has applied, or all but the
// last entry of that if its state machine has its own disk.
func (d *driller) attemptSnapshot(a attempt) drillEnd {
	leader := a.leader
	wanted := leader.replica.Core().Status().Applied
	if leader.machineDisk != nil {
		// Such a state machine takes a marker: a snapshot without data, which only lets the log be compacted. A follower may
		// then need a snapshot with data, which can replace the marker only with a higher index. A marker therefore ends
		// one entry before the last applied one, which leaves a higher index without any new entry.
		wanted = max(wanted, 1) - 1
	}

	d.queue.push(d.now, eventSnapshot, uint8(leader.index), leader.incarnation)
	takenOrStopped := func() bool { return leader.replica == nil || leader.replica.Core().Status().Snapshot.Index >= wanted }
	inTime := d.await(drillTimeouts, takenOrStopped)
	if leader.replica == nil {
		return drillAbandoned(reasonLeaderChanged) // the request has ended with the process
	}
	if inTime {
		return drillCompleted
	}
	return d.retryOrFail(a, propertyPromises, drillTimeouts, fmt.Sprintf("it was asked for a snapshot up to entry %d", wanted))
}

// attemptTransfer asks the leader to transfer leadership to another voter, which must then lead.
func (d *driller) attemptTransfer(a attempt) drillEnd {
	leader := a.leader
	c := leader.replica.Core().Configuration()
	target := d.otherVoter(&c, leader.id)
	if target == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}
	address := fmt.Sprint("drill.", a.number)
	if !d.warmUp(leader, address) {
		return drillAbandoned(reasonWarmUpFailed)
	}

	// In half of the attempts, the transfer follows one that was aborted, which must leave nothing in its way.
	if d.source.Chance(d.stream("drill/in-vain", 0, 0), 1, 2) {
		d.provokeAbortedTransfer(leader, target)
	}
	// In about half of the scenarios, the leader appends an entry at the same instant as it gets the request. The target
	// lacks that entry, and must get it first. The parity of the timeout, which is drawn for each scenario, serves as the
	// coin.
	if d.scenario.ElectionTicks%2 == 0 {
		d.changeAddress(leader, address)
	}

	d.operator.send(plan.OpTransfer, leader.index, core.Change{}, target)
	targetLeads := func() bool { return d.hosts[target-1].role.role == core.RoleLeader }
	if d.await(drillTimeouts, targetLeads) {
		return drillCompleted
	}
	return d.retryOrFail(a, propertyPromises, drillTimeouts,
		fmt.Sprintf("it was asked to transfer leadership to replica %d", target))
}

// provokeAbortedTransfer asks a leader for a transfer to a voter that is cut off. The leader must abort the transfer and
// continue, but its lease is void, because the target may have received TimeoutNow. The usual checks judge that.
func (d *driller) provokeAbortedTransfer(leader *host, target core.ReplicaID) {
	position := int(target) - 1
	if !d.dispensable(position) {
		return // the leader would lose its quorum
	}

	d.isolate(position)
	d.operator.send(plan.OpTransfer, leader.index, core.Change{}, target)
	d.idle(drillTimeouts) // a leader aborts a transfer after one election timeout

	d.partition(nil)
	d.idle(1) // a leader refuses a transfer to a voter that is silent
	d.await(electTimeouts, d.stable)
}

// warmUpWrites is how many entries precede a transfer. Each is a fast write to every member's disk, and takes a quarter off
// the member's estimate of its disk's latency. So they bring that down to (3/4)^8, which is a tenth.
const warmUpWrites = 8

// warmUp commits warmUpWrites entries, because a replica whose disk was slow declines to take over until some writes have
// been fast. It reports whether each took at most drillTimeouts and left the cluster stable, and leader still leads.
func (d *driller) warmUp(leader *host, address string) bool {
	for k := range warmUpWrites {
		// The leader accepts the next change only once this one is committed. announced does not imply that, but stable does.
		announced := d.changeAddress(leader, fmt.Sprint(address, ".", k))
		if !d.await(drillTimeouts, func() bool { return announced() && d.stable() }) {
			return false
		}
	}
	return leader.role.role == core.RoleLeader
}

// changeAddress has the leader append an entry without a client: it is asked to change its own address. changeAddress does
// not wait. A replica announces a new configuration by calling its host's method Members, possibly before the entry is
// committed. The result reports whether all running members have announced the new address.
func (d *driller) changeAddress(leader *host, address string) (announced func() bool) {
	c := leader.replica.Core().Configuration()
	d.drilled = drilled{id: leader.id, address: address} // the monitors add each replica that announces it to announcedTo
	update := core.Operation{Kind: confchange.Update, ID: leader.id, Address: address}
	d.operator.send(plan.OpUpdate, leader.index, core.Change{Operations: []core.Operation{update}}, 0)

	// The drills begin in a stable cluster, which has no member with a lost disk. So every running member gets the entry.
	unaware := func(id core.ReplicaID) bool {
		return d.hosts[id-1].replica != nil && d.drilled.announcedTo&bitOf(id) == 0
	}
	return func() bool { return !slices.ContainsFunc(spec.Members(&c), unaware) }
}
