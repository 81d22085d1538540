package sim

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A leader that resigns, is removed or has a stalled disk must hand over its leadership. If it only steps down, the
// others still elect a successor, but an election timeout later. These drills require the successor before that.

// stallTimeouts is the most election timeouts that a leader may take to notice that its disk has stalled.
const stallTimeouts = 10

// drillSuccession prepares and runs one of the drills of this file.
func (d *driller) drillSuccession(kind plan.Drill) drillEnd {
	d.allowLeaderChange() // the leader is about to lose its leadership
	leader := &d.hosts[d.leader()]

	// The writes of the calm have taken all priorities away.
	if mayHavePriorities(d.scenario) && !d.permanentFaultsEnded {
		return drillSkipped(reasonPriorities)
	}
	if !d.transfersInTime() {
		return drillSkipped("a transfer may take longer than an election timeout")
	}

	if !d.warmUp(leader, "drill") {
		return drillAbandoned(reasonWarmUpFailed)
	}
	// A very slow write is remembered for longer.
	slow := func(h host) bool { return h.writes.busyTicksMax > 2*uint64(d.scenario.ElectionTicks) }
	if slices.ContainsFunc(d.hosts, slow) && !d.warmUp(leader, "drill.again") {
		return drillAbandoned(reasonWarmUpFailed)
	}

	c := leader.replica.Core().Configuration()
	if reason := d.unfitVoters(kind, &c); reason != "" {
		return drillSkipped(reason)
	}
	switch kind {
	case plan.DrillResign:
		return d.drillResign(leader)
	case plan.DrillStall:
		return d.drillStall(leader)
	}

	removed, other := leader, d.otherVoter(&c, leader.id)
	if d.source.Chance(d.stream("drill/follower", 0, 0), 1, 2) {
		removed = &d.hosts[other-1]
	}
	return d.drillRemove(leader, removed)
}

// unfitVoters returns "" if there are enough voters for the drill, and each is fit to lead. Otherwise it says why not.
func (d *driller) unfitVoters(kind plan.Drill, c *core.Configuration) string {
	if len(c.Voters) < 2 {
		return reasonNoOtherVoter
	}
	if len(c.Voters) < 3 && kind == plan.DrillStall { // a replica cannot vote while its disk is stalled
		return reasonNoSpareVoter
	}
	if len(c.Planned) > 0 {
		return "a membership change is waiting"
	}
	for _, id := range c.Voters {
		if r := d.hosts[id-1].replica; r == nil || r.Core().Status().Missing != (core.EntryID{}) {
			return "a voter is down, or is missing entries"
		}
	}
	return ""
}

// transfersInTime reports whether links and disks are fast enough for a whole transfer within an election timeout. That
// takes five steps, each a message and a sync: an entry, its response, TimeoutNow, a vote request and a vote. Proposals
// may wait for their batch, and each of the two clocks may be off by a tick.
func (d *driller) transfersInTime() bool {
	s := d.scenario
	step := s.Links.BaseNanosMax + s.Links.JitterNanos + s.Disk.BaseNanos
	if d.permanentFaultsEnded {
		step = 2 * s.TickNanos / calmTickParts
	}
	ticks := uint64(cmp.Or(s.Settings.ElectionTicks, s.ElectionTicks))
	return 5*step+s.BatchNanos+2*s.TickNanos <= ticks*s.TickNanos
}

// awaitSuccessor waits for a successor of h, which led term. It fails the run if there is none after that many election
// timeouts.
func (d *driller) awaitSuccessor(h *host, term core.Term, timeouts uint64, why string) drillEnd {
	succeeded := func() bool {
		l := d.leader()
		return l >= 0 && l != h.index && d.hosts[l].role.term > term
	}
	if d.await(timeouts, succeeded) {
		return drillCompleted
	}
	return d.failDrill(h.index, propertyTransferProgress, fmt.Sprintf(
		"without faults, %s, and no other replica led within %d election timeouts", why, timeouts))
}

// drillResign asks the leader to resign, and then restarts it, so that it may lead again.
func (d *driller) drillResign(leader *host) drillEnd {
	if d.source.Chance(d.stream("drill/behind", 0, 0), 1, 2) {
		d.changeAddress(leader, "drill.last") // the target then lacks an entry, and must get it first
	}
	d.operator.send(plan.OpResign, leader.index, core.Change{}, 0)
	end := d.awaitSuccessor(leader, leader.role.term, transferTimeouts, "it was asked to resign")
	if !d.over() {
		leader.stop(downOrderly)
		d.restart(leader.index, leader.incarnation)
	}
	return end
}

// transferTimeouts is the time for a transfer, in minimum election timeouts. No follower campaigns by itself so soon.
const transferTimeouts = 1

// drillRemove removes a voter, which must learn of that. A leader that is removed must hand over.
func (d *driller) drillRemove(leader, removed *host) drillEnd {
	raft := leader.replica.Core()
	before := raft.Status()
	d.operator.send(plan.OpRemove, leader.index,
		core.Change{Operations: []core.Operation{{Kind: confchange.Remove, ID: removed.id}}}, 0)

	committed := func() bool {
		s := raft.Status()
		return s.Configuration != before.Configuration && s.Commit >= s.Configuration.Index
	}
	if !d.await(drillTimeouts, committed) {
		return drillAbandoned("the removal was not committed in time") // the calm requires that of other changes
	}
	if removed == leader {
		return d.awaitSuccessor(leader, before.Term, transferTimeouts, "it committed its own removal")
	}

	knows := func() bool {
		c := removed.replica.Core().Configuration()
		return !spec.Has(&c, removed.id) && removed.replica.Core().Status().Commit >= c.Index
	}
	if d.await(drillTimeouts, knows) {
		return drillCompleted
	}
	if raft.Status().Term != before.Term {
		return drillAbandoned(reasonLeaderChanged) // the next leader does not know the removed replica
	}
	if raft.Status().First != before.First {
		return drillAbandoned("the leader has compacted its log, and sends a removed replica no snapshot")
	}
	return d.failDrill(leader.index, propertyPromises, fmt.Sprintf(
		"without faults, it committed the removal of replica %d, which did not know that %d election timeouts later",
		removed.id, drillTimeouts))
}

// drillStall stalls the leader's disk while a write is waiting for it.
func (d *driller) drillStall(leader *host) drillEnd {
	const timeouts = stallTimeouts + 2*transferTimeouts
	nanos := (timeouts + 1) * electionNanos(d.scenario)
	leader.disk.stalledUntil = d.now + nanos
	d.emitLasting(lastingFault{kind: scenario.FaultDiskStall, replica: leader.index, what: show.Replica(uint64(leader.id)),
		until: d.now + nanos, inEffect: func() bool { return leader.disk.stalled(d.world) }}, [2]uint64{1 << leader.index, nanos})

	d.changeAddress(leader, "drill.stalled")
	end := d.awaitSuccessor(leader, leader.role.term, timeouts, "its disk stalled")
	leader.disk.stalledUntil = 0
	leader.replanSync()
	return end
}
