package sim

import (
	"fmt"
	"math/bits"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// This file executes Scenario.Schedule, the faults and changes that the user has listed. scenario.Step describes them.

// scheduler is the driver that executes Scenario.Schedule.
type scheduler struct {
	w        *world
	operator *operator
	nemesis  *nemesis
	stopped  bool
	closed   [64]uint64 // by replica: the peers that it cannot reach, as a bit set
	rates    []uint64   // by replica: the clock rate before a step changed it, or zero
	undo     []undoing
}

// An undoing ends the effect of a step.
type undoing struct {
	step     int
	act      plan.Action
	set      uint64 // replicas
	peers    uint64
	outgoing bool // links: from set to peers
	incoming bool // links: from peers to set
}

func (d *scheduler) begin() {
	w := d.w
	d.rates = make([]uint64, len(w.hosts))
	for i := range w.scenario.Schedule {
		w.queue.push(w.scenario.Schedule[i].AtNanos, eventDirect, 0, uint32(i))
	}
}

func (d *scheduler) handle(e event) {
	if e.kind == eventDirect {
		d.step(int(e.arg))
	} else {
		d.end(int(e.arg))
	}
}

// step handles an eventDirect.
func (d *scheduler) step(i int) {
	w := d.w
	if d.stopped {
		return
	}
	p := &w.scenario.Schedule[i]
	a, err := plan.ActionNamed(p.Do)
	if err != nil {
		panic("sim: " + err.Error()) // Scenario.Check rejects such a name
	}

	var targets []string
	if p.Target != "" {
		targets = []string{p.Target}
	}
	set, setKnown := d.who(p.Replicas)
	peers, peersKnown := d.who(p.Peers)
	target, targetKnown := d.who(targets)

	// A step that names replicas by their role, or that asks something of the leader, waits until there is a leader.
	if !setKnown || !peersKnown || !targetKnown || (plan.OperationOf[a] != 0 && w.leader() < 0) {
		w.queue.push(w.now+w.scenario.TickNanos, eventDirect, 0, uint32(i))
		return
	}
	if len(p.Peers) == 0 {
		peers = 1<<len(w.hosts) - 1
	}
	if a == plan.ActConnect && len(p.Replicas) == 0 {
		set = peers
	}
	u := undoing{i, plan.UndoneBy[a], set, peers, a != plan.ActCutIn, a != plan.ActCutOut}
	w.result.ScheduleRun = append(w.result.ScheduleRun, i)
	d.do(a, p, &u, target)
	if u.act != plan.ActionCount && p.ForNanos != 0 {
		d.undo = append(d.undo, u)
		w.queue.push(w.now+p.ForNanos, eventDirectEnd, 0, uint32(len(d.undo)-1))
	}
}

// who returns the named replicas as a bit set. It reports false if a name refers to the leader and there is none.
func (d *scheduler) who(names []string) (set uint64, ok bool) {
	w := d.w
	for _, name := range names {
		leader := w.leader()
		switch {
		case name == plan.WhoAll:
			set |= w.machines()
		case name != plan.WhoLeader && name != plan.WhoFollowers:
			n, _ := strconv.Atoi(name[1:])
			set |= 1 << (n - 1)
		case leader < 0:
			return 0, false
		case name == plan.WhoLeader:
			set |= 1 << leader
		default:
			set |= w.machines() &^ (1 << leader)
		}
	}
	return set, true
}

// do carries out an action.
func (d *scheduler) do(a plan.Action, p *Step, u *undoing, target uint64) {
	w := d.w
	w.emit(TraceDirected, -1, uint64(u.step), uint64(a), u.set, u.peers)
	switch {
	case a == plan.ActCut || a == plan.ActCutOut || a == plan.ActCutIn || a == plan.ActConnect:
		d.link(u, a != plan.ActConnect)
		return
	case plan.OperationOf[a] != 0:
		d.change(plan.OperationOf[a], u.set)
		return
	}
	for i := range w.hosts {
		if u.set>>i&1 != 0 {
			d.doTo(&w.hosts[i], a, p, target)
		}
	}
}

// doTo carries out an action on one replica.
func (d *scheduler) doTo(h *host, a plan.Action, p *Step, target uint64) {
	w := d.w
	switch a {
	case plan.ActCrash:
		h.stop(downCrash)
	case plan.ActPowerLoss:
		h.stop(downPower)
	case plan.ActStart:
		if h.index < w.installed {
			h.start()
			w.touched(h.index)
		}
	case plan.ActPause:
		h.pause()
	case plan.ActResume:
		if h.paused {
			h.resume()
			w.touched(h.index)
		}
	case plan.ActDiskFail:
		h.writes.failing = true
	case plan.ActDiskSlow:
		h.disk.slowUntil, h.disk.slowFactor = w.now+p.ForNanos, p.Factor
		d.publishSlow(h, scenario.FaultDiskSlow, p)
	case plan.ActApplySlow:
		h.applier.slowUntil, h.applier.slowFactor = w.now+p.ForNanos, p.Factor
		d.publishSlow(h, scenario.FaultApplySlow, p)
	case plan.ActDiskStall:
		h.disk.stalledUntil = max(h.disk.stalledUntil, w.now+p.ForNanos)
		d.publishStall(h, scenario.FaultDiskStall, p)
	case plan.ActApplyStall:
		h.applier.stalledUntil = max(h.applier.stalledUntil, w.now+p.ForNanos)
		d.publishStall(h, scenario.FaultApplyStall, p)
	case plan.ActClockRate:
		if d.rates[h.index] == 0 {
			d.rates[h.index] = h.clock.Rate
		}
		h.setRate(p.RatePPM)
		d.publishRate(h, p)
	case plan.ActClockJump:
		h.jump(p.JumpNanos)
	case plan.ActTransfer:
		id := core.ReplicaID(0)
		if target != 0 {
			id = core.ReplicaID(bits.TrailingZeros64(target) + 1)
		}
		d.operator.send(plan.OpTransfer, h.index, core.Change{}, id)
	case plan.ActCampaign:
		d.operator.send(plan.OpCampaign, h.index, core.Change{}, 0)
	case plan.ActResign:
		d.operator.send(plan.OpResign, h.index, core.Change{}, 0)
	}
}

// publishSlow publishes the fault of a step that has slowed a device of h.
func (d *scheduler) publishSlow(h *host, kind scenario.FaultKind, p *Step) {
	dev := h.deviceOf(kind)
	until := dev.slowUntil
	d.w.publishLasting(lastingFault{kind: kind, replica: h.index, what: fmt.Sprintf("r%d, %d times slower", h.id, p.Factor),
		until: until, inEffect: func() bool { return dev.slowUntil == until }}, [2]uint64{0, p.ForNanos})
}

// publishStall publishes the fault of a step that has stalled a device of h.
func (d *scheduler) publishStall(h *host, kind scenario.FaultKind, p *Step) {
	w, dev := d.w, h.deviceOf(kind)
	w.publishLasting(lastingFault{kind: kind, replica: h.index, what: show.Replica(uint64(h.id)),
		until: w.now + p.ForNanos, inEffect: func() bool { return dev.stalled(w) }}, [2]uint64{0, p.ForNanos})
}

// publishRate publishes the fault of a step that has set the rate of the clock of h.
func (d *scheduler) publishRate(h *host, p *Step) {
	kind := scenario.FaultClockFast
	if p.RatePPM == 0 {
		kind = scenario.FaultClockStop
	} else if p.RatePPM < plan.ClockExact {
		kind = scenario.FaultClockSlow
	}
	rate := h.clock.Rate
	what := fmt.Sprintf("r%d, at %d %%", h.id, p.RatePPM*100/plan.ClockExact)
	d.w.publishLasting(lastingFault{kind: kind, replica: h.index, what: what, until: never,
		inEffect: func() bool { return d.rates[h.index] != 0 && h.clock.Rate == rate }}, [2]uint64{0, p.ForNanos})
}

// link cuts or reconnects links. The schedule's cuts replace any partition of the nemesis.
func (d *scheduler) link(u *undoing, closed bool) {
	w := d.w
	each := func(from, to uint64) {
		for i := range w.hosts {
			switch {
			case from>>i&1 == 0:
			case closed:
				d.closed[i] |= to &^ (1 << i)
			default:
				d.closed[i] &^= to
			}
		}
	}
	if u.outgoing {
		each(u.set, u.peers)
	}
	if u.incoming {
		each(u.peers, u.set)
	}
	rows := make([]uint64, len(w.hosts))
	all := uint64(0)
	for i := range rows {
		rows[i] = ^d.closed[i]
		all |= d.closed[i]
	}
	d.nemesis.partition = 0
	if all == 0 {
		w.partition(nil)
		return
	}
	for i := range rows {
		rows[i] &= 1<<len(rows) - 1
	}
	m := netsim.FromRows(rows)
	cut := w.partition(m)
	w.publishLasting(lastingFault{kind: scenario.FaultMatrix, replica: -1, what: show.Links(m), until: never, inEffect: cut},
		[2]uint64{})
}

// change asks the leader for one membership change, with an operation for each replica in set. A replica to be added is
// first installed, and starts at once with no configuration.
func (d *scheduler) change(kind confchange.OperationKind, set uint64) {
	w := d.w
	var c core.Change
	for i := range w.hosts {
		if set>>i&1 == 0 {
			continue
		}
		c.Operations = append(c.Operations, core.Operation{Kind: kind, ID: core.ReplicaID(i + 1)})
		if kind == confchange.AddVoter || kind == confchange.AddLearner {
			for ; w.installed <= i; w.installed++ {
				w.restart(w.installed, 0)
			}
		}
	}
	ask := [...]plan.Request{confchange.AddVoter: plan.OpAddVoter, confchange.AddLearner: plan.OpAddLearner,
		confchange.Promote: plan.OpPromote, confchange.Demote: plan.OpDemote, confchange.Remove: plan.OpRemove}[kind]
	d.operator.send(ask, w.leader(), c, 0)
}

// end handles an eventDirectEnd.
func (d *scheduler) end(i int) {
	if d.stopped {
		return
	}
	u := &d.undo[i]
	if u.act == plan.ActClockRate {
		d.restoreClocks(u.set)
		return
	}
	d.do(u.act, &Step{}, u, 0)
}

func (d *scheduler) restoreClocks(set uint64) {
	for i, rate := range d.rates {
		if set>>i&1 != 0 && rate != 0 {
			d.w.hosts[i].setRate(rate)
			d.rates[i] = 0
		}
	}
}

// heal implements faultDriver. It restores the clocks and resumes paused processes; the world heals links and disks,
// and starts the replicas that are down.
func (d *scheduler) heal() {
	d.stopped = true
	if len(d.w.scenario.Schedule) == 0 {
		return
	}
	d.restoreClocks(^uint64(0))
	for i := range d.w.hosts {
		if h := &d.w.hosts[i]; h.paused {
			h.resume()
			d.w.touched(i)
		}
	}
}
