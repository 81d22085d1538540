package sim

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// A leader that resigns, is removed or has a stalled disk must hand over its leadership. If it only steps down, the
// others still elect a successor, but an election timeout later. These drills require the successor before that.

// stallTimeouts is the most election timeouts that a leader may take to notice that its disk has stalled.
const stallTimeouts = 10

// drillSuccession runs one of the drills of this file.
func (d *driller) drillSuccession(kind plan.Drill) {
	d.steady = steadyLeader{} // the leader is about to lose its leadership
	if kind == plan.DrillFound {
		d.drillFound()
		return
	}
	leader := d.leader()
	if !mayPrefer(d.scenario) || !transfersInTime(d.scenario) || !d.warmUp(leader, "drill") {
		return
	}
	// A very slow write is remembered for longer.
	slow := func(h host) bool { return h.writes.busyTicksMax > 2*uint64(d.scenario.ElectionTicks) }
	if slices.ContainsFunc(d.hosts, slow) && !d.warmUp(leader, "drill.again") {
		return
	}
	h := &d.hosts[leader]
	c := h.replica.Core().Configuration()
	leaves := h
	if other := d.otherVoter(&c, h.id); other != 0 && kind == plan.DrillRemove &&
		d.source.Chance(d.stream("drill/follower", 0, 0), 1, 2) {
		leaves = &d.hosts[other-1]
	}
	// The others must be able to do without that replica, and each of them must be fit to lead.
	for _, id := range c.Voters {
		if o := &d.hosts[id-1]; o.replica == nil || o.replica.Core().Status().Missing != (core.EntryID{}) {
			return
		}
	}
	if len(c.Voters) < 3 || len(c.Planned) > 0 {
		return
	}
	switch kind {
	case plan.DrillResign:
		d.drillResign(h)
	case plan.DrillRemove:
		d.drillRemove(h, leaves)
	case plan.DrillStall:
		d.drillStall(h)
	}
}

// transfersInTime reports whether links and disks are fast enough for a whole transfer within an election timeout: an
// entry and its response, TimeoutNow, and a round of votes.
func transfersInTime(s *Scenario) bool {
	ticks := uint64(cmp.Or(s.Settings.ElectionTicks, s.ElectionTicks))
	return 5*(s.Links.BaseNanosMax+s.Links.JitterNanos+s.Disk.BaseNanos)+s.BatchNanos+2*s.TickNanos <= ticks*s.TickNanos
}

// awaitSuccessor waits for a successor of h, which led term. It fails the run if there is none after that many election
// timeouts.
func (d *driller) awaitSuccessor(h *host, term core.Term, timeouts uint64, why string) {
	if d.await(timeouts, func() bool { l := d.leader(); return l >= 0 && l != h.index && d.hosts[l].role.term > term }) {
		d.mark(check.MarkDrilled)
	} else if !d.over() {
		d.failAt(Liveness, h.index, PropertyTransferProgress, fmt.Sprintf(
			"without faults, %s, and no other replica led within %d election timeouts", why, timeouts))
	}
}

func (d *driller) drillResign(h *host) {
	if d.source.Chance(d.stream("drill/behind", 0, 0), 1, 2) {
		d.beginDrill(plan.DrillUpdate, h.index, "drill.last") // the target then lacks an entry, and must get it first
	}
	d.operator.send(plan.OpResign, h.index, core.Change{}, 0)
	d.awaitSuccessor(h, h.role.term, transferTimeouts, "it was asked to resign")
	if !d.over() {
		h.stop(downOrderly)
		d.restart(h.index, h.incarnation)
	}
}

// transferTimeouts is the time for a transfer, in minimum election timeouts. No follower campaigns by itself so soon.
const transferTimeouts = 1

// drillRemove removes a voter, which must learn of that. A leader that is removed must hand over.
func (d *driller) drillRemove(leader, h *host) {
	raft := leader.replica.Core()
	before := raft.Status()
	d.operator.send(plan.OpRemove, leader.index,
		core.Change{Operations: []core.Operation{{Kind: confchange.Remove, ID: h.id}}}, 0)
	knows := func(h *host) func() bool {
		return func() bool {
			c := h.replica.Core().Configuration()
			return !spec.Has(&c, h.id) && h.replica.Core().Status().Commit >= c.Index
		}
	}
	committed := func() bool {
		s := raft.Status()
		return s.Configuration != before.Configuration && s.Commit >= s.Configuration.Index
	}
	switch {
	case !d.await(drillTimeouts, committed): // the drill "update" checks that changes are committed
	case h == leader:
		d.awaitSuccessor(h, before.Term, transferTimeouts, "it committed its own removal")
	case d.await(drillTimeouts, knows(h)):
		d.mark(check.MarkDrilled)
	case !d.over() && raft.Status().Term == before.Term && raft.Status().First == before.First:
		// A leader does not send a removed replica a snapshot, and its successor does not know that replica.
		d.failAt(Liveness, leader.index, PropertyPromises, fmt.Sprintf(
			"without faults, it committed the removal of replica %d, which did not know that %d election timeouts later",
			h.id, drillTimeouts))
	}
}

func (d *driller) drillStall(h *host) {
	const timeouts = stallTimeouts + 2*transferTimeouts
	nanos := (timeouts + 1) * electionNanos(d.scenario)
	h.disk.stalledUntil = d.now + nanos
	d.emitLasting(lastingFault{kind: FaultDiskStall, replica: h.index, what: show.Replica(uint64(h.id)),
		until: d.now + nanos, inEffect: func() bool { return h.disk.stalled(d.world) }}, [2]uint64{1 << h.index, nanos})
	d.beginDrill(plan.DrillUpdate, h.index, "drill.stalled")
	d.awaitSuccessor(h, h.role.term, timeouts, "its disk stalled")
	h.disk.stalledUntil = 0
	h.replanSync()
}

// drillFound checks that replicas whose disks have lost entries stop reporting that once they have the leader's log.
// Until then they neither campaign nor count.
func (d *driller) drillFound() {
	leader := d.leader()
	raft := d.hosts[leader].replica.Core()
	c, term := raft.Configuration(), raft.Status().Term
	missing := func(id core.ReplicaID) bool {
		r := d.hosts[id-1].replica
		return r != nil && r.Core().Status().Missing != (core.EntryID{})
	}
	for _, id := range spec.Members(&c) {
		if !d.await(drillTimeouts, func() bool { return !missing(id) }) && !d.over() && raft.Status().Term == term {
			d.failAt(Liveness, int(id)-1, PropertyPromises,
				"without faults, it has the leader's log, but it still reports missing entries")
		}
	}
}
