package sim

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// drillTimeouts is how many election timeouts a drill may take. What is asked for is asked for drillTries times, because something else
// may come in between, such as a transfer to a voter of higher priority. An election may take electTimeouts: votes may split.
const (
	drillTimeouts = 2
	drillTries    = 3
	electTimeouts = 20
)

// drilled is what has come of a drill: who was told of the address that a member was given, and whether a barrier was passed.
type drilled struct {
	id      core.ReplicaID
	address string
	told    uint64 // replicas, as bits
	passed  bool
}

// drill does the drill of the scenario, and lets the cluster recover from it.
func (w *world) drill() {
	s := w.scenario
	kind := plan.Drill(slices.Index(plan.DrillNames[:], s.Drill))
	// In some clusters something may take more time than messages and disks usually do.
	if kind == plan.DrillNone || s.SlowDisk.Replica != 0 || s.HugeBytes != 0 || s.Beyond || s.LeaveCut != "" {
		return
	}
	// A cluster that is calm may still be unable to commit anything, because nobody has asked it to.
	if w.await(6, w.calm) && !check.MayStall(w.checker.Standings(), w.links) {
		w.try(kind)
	}
	if !w.over() {
		took, bound := w.result.RecoveryTicks, w.result.RecoveryBoundTicks
		w.recovery = check.Recovery{HealedAt: w.now}
		w.recover()
		w.result.RecoveryTicks, w.result.RecoveryBoundTicks = took, bound
	}
}

// try does a drill until it succeeds once, and fails the run if it does not.
func (w *world) try(kind plan.Drill) {
	if kind >= plan.DrillCalm {
		w.count(kind)
		return
	}
	w.steady = steadyLeader{} // it will lose its leadership
	timeouts, tries := uint64(drillTimeouts), drillTries
	if kind >= plan.DrillStop {
		timeouts, tries = electTimeouts, 1
	}
	if kind == plan.DrillPriority {
		timeouts = preferTimeouts
	}
	for try := 1; w.calm(); try++ {
		leader := w.leader()
		what, done := w.beginDrill(kind, leader, fmt.Sprint("drill.", try))
		if done == nil {
			return
		}
		finished := w.await(timeouts, done)
		w.endDrill(kind, leader)
		switch {
		case w.over():
			return
		case finished:
			w.mark(check.MarkDrilled)
			return
		case try == tries:
			w.failAt(Liveness, leader, PropertyPromises, fmt.Sprintf("%s; it was not so within %d election timeouts, %d times in a row", what, timeouts, tries))
			return
		}
	}
}

// calm reports whether all replicas follow a leader that has nothing left to finish.
func (w *world) calm() bool {
	l := w.leader()
	return l >= 0 && w.followedByAll(l) && w.settled()
}

// await runs the world until done, and reports false if that takes more than so many election timeouts or the run is over.
func (w *world) await(timeouts uint64, done func() bool) bool {
	deadline := w.now + timeouts*electionNanos(w.scenario)
	for !w.over() {
		if done() {
			return true
		}
		if w.now >= deadline {
			return false
		}
		w.runUntil(w.now + w.scenario.TickNanos)
	}
	return false
}

// beginDrill begins a drill, and returns what was asked for and whether it is done; nil: there is nothing to ask for in this cluster.
func (w *world) beginDrill(kind plan.Drill, leader int, address string) (what string, done func() bool) {
	h := &w.hosts[leader]
	c := h.replica.Core().Configuration()
	other := w.otherVoter(&c, h.id)
	led := func() bool { l := w.leader(); return l >= 0 && l != leader && w.hosts[l].role.term > h.role.term }
	switch kind {
	case plan.DrillTransfer, plan.DrillPriority:
		// A replica whose disk was slow does not take over before some writes were quick. All may be told of a change before it is committed, and the
		// next one has to wait for that.
		for k := range 8 {
			_, told := w.beginDrill(plan.DrillUpdate, leader, fmt.Sprint(address, ".", k))
			if !w.await(drillTimeouts, func() bool { return told() && w.calm() }) {
				return "", nil
			}
		}
		if other == 0 || h.role.role != core.RoleLeader || kind == plan.DrillPriority && !mayPrefer(w.scenario) {
			return "", nil
		}
		if kind == plan.DrillPriority {
			return fmt.Sprintf("replica %d has a higher priority", other), w.prefer(leader, other)
		}
		if w.source.Chance(w.stream("drill/in-vain", 0, 0), 1, 2) {
			w.transferInVain(leader, other)
		}
		if w.scenario.ElectionTicks%2 == 0 {
			w.beginDrill(plan.DrillUpdate, leader, address) // the target lacks an entry, and has to get it first
		}
		w.operator.send(plan.OpTransfer, leader, core.Change{}, other)
		return fmt.Sprintf("it was asked to transfer leadership to replica %d", other), func() bool { return w.hosts[other-1].role.role == core.RoleLeader }
	case plan.DrillUpdate:
		w.drilled = drilled{id: h.id, address: address}
		w.operator.send(plan.OpUpdate, leader, core.Change{Operations: []core.Operation{{Kind: confchange.Update, ID: h.id, Address: address}}}, 0)
		return "it was asked to change its address, and tell all members", func() bool {
			missing := 0
			c.Each(func(id core.ReplicaID) {
				if o := &w.hosts[id-1]; o.replica != nil && w.drilled.told>>o.index&1 == 0 {
					missing++
				}
			})
			return missing == 0
		}
	case plan.DrillBarrier:
		at := leader
		if other != 0 && w.source.Chance(w.stream("drill/follower", 0, 0), 1, 2) {
			at = int(other) - 1
		}
		w.drilled = drilled{}
		w.operator.send(plan.OpBarrier, at, core.Change{}, 0)
		return fmt.Sprintf("replica %d was asked for a read", at+1), func() bool { return w.drilled.passed }
	case plan.DrillSnapshot:
		upto := h.replica.Core().Status().Applied
		w.queue.push(w.now, eventSnapshot, uint8(leader), h.incarnation)
		return fmt.Sprintf("it was asked for a snapshot up to entry %d", upto), func() bool { return h.replica == nil || h.replica.Core().Status().Snapshot.Index >= upto }
	}
	standings := w.checker.Standings()
	standings[leader].Up = false
	if other == 0 || check.MayStall(standings, w.links) {
		return "", nil
	}
	if kind == plan.DrillStop {
		h.stop(downCrash, w.nemesis.victims)
		return "its process ended, and another replica was to lead", led
	}
	cut := netsim.TwoSides(len(w.hosts), 1<<leader)
	w.network.Partition(cut)
	w.emitFault(leader, uint64(FaultIsolate), 0, 1<<leader, 0, false, replicaText(uint64(h.id)))
	return "it was cut off, another replica was to lead, and it was to notice", func() bool { return led() && h.role.role != core.RoleLeader }
}

// transferInVain has a leader hand over to a replica that does not hear it. It has to give that up and to go on, but its lease is void: the replica may
// have been asked.
func (w *world) transferInVain(leader int, to core.ReplicaID) {
	standings := w.checker.Standings()
	standings[to-1].Up = false
	if check.MayStall(standings, w.links) {
		return
	}
	w.network.Partition(netsim.TwoSides(len(w.hosts), 1<<(to-1)))
	w.emitFault(int(to)-1, uint64(FaultIsolate), 0, 1<<(to-1), 0, false, replicaText(uint64(to)))
	w.operator.send(plan.OpTransfer, leader, core.Change{}, to)
	w.await(drillTimeouts, func() bool { return false })
	w.network.Partition(nil)
	w.await(1, func() bool { return false }) // until the leader has heard it again
	w.await(electTimeouts, w.calm)
}

// endDrill undoes what a drill has done to the leader.
func (w *world) endDrill(kind plan.Drill, leader int) {
	switch kind {
	case plan.DrillStop:
		if !w.over() {
			w.restart(leader, w.hosts[leader].incarnation)
		}
	case plan.DrillIsolate:
		w.network.Partition(nil)
	}
}

// otherVoter draws a voter other than id that runs; zero: there is none.
func (w *world) otherVoter(c *core.Configuration, id core.ReplicaID) core.ReplicaID {
	var set uint64
	for _, v := range c.Voters {
		if v != id && w.hosts[v-1].replica != nil {
			set |= 1 << v
		}
	}
	if set == 0 {
		return 0
	}
	return core.ReplicaID(nth(set, w.source.Choose(w.stream("drill/target", 0, 0), bits.OnesCount64(set))))
}
