package sim

import (
	"fmt"
	"math/bits"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// The nemesis starts and ends most faults. At each move it draws a fault, and either starts it at once or waits for a
// trigger at which it does the most harm.
type nemesis struct {
	w        *world
	operator *operator
	moves    choice.Stream
	victims  choice.Stream
	times    choice.Stream
	odds     *choice.Weights
	kinds    []scenario.FaultKind // by position in odds; the first means none
	stopped  bool

	faults []fault
	free   []uint32

	// partition identifies the fault that owns the current partition.
	partition uint32 // its slot + 1, or zero
	released  []netsim.Released

	cascade int // the number of moves that are to follow in quick succession

	triggerWait
	ambush scenario.FaultKind // the fault that waits for its trigger
}

// A fault is an active fault that has a duration.
type fault struct {
	kind scenario.FaultKind
	used bool
	host int8 // the affected replica, or -1
	at   int  // for swizzle and depose: the next step of the plan
	plan netsim.Swizzle
	rate uint64 // for a clock fault: the previous rate
	// For a clog: the link, and whether it is still clogged. A depose unclogs all links to its leader.
	from, to netsim.End
	clogged  bool
	// slowUntil is, for a slow device, the end of the fault. A later fault of that device replaces it.
	slowUntil uint64
}

func (n *nemesis) begin() {
	w := n.w
	s := w.scenario
	n.moves = w.stream("nemesis/move", 0, 0)
	n.victims = w.stream("nemesis/victim", 0, 0)
	n.times = w.stream("nemesis/time", 0, 0)
	n.chosen = -1
	w.setRules()
	weights := []uint32{1}
	n.kinds = append([]scenario.FaultKind{scenario.FaultCount}, s.NemesisFaults()...)
	for _, k := range n.kinds[1:] {
		weights = append(weights, faultWeights[k])
	}
	if len(weights) == 1 {
		return
	}
	n.odds = choice.NewWeights(weights...)
	w.queue.push(n.pause(), eventMove, 0, 0)
}

func (n *nemesis) handle(e event) {
	if e.kind == eventMove {
		n.move()
	} else {
		n.end(e.arg)
	}
}

// pause returns the time of the next move.
func (n *nemesis) pause() uint64 {
	s := n.w.scenario
	if n.cascade > 0 {
		// Strike again within two election timeouts, before the cluster has recovered.
		n.cascade--
		return n.w.now + electionNanos(s)/8*uint64(1+n.w.source.Choose(n.times, 16))
	}
	return n.w.now + s.Nemesis.EveryNanos/8*uint64(1+n.w.source.Choose(n.times, 16))
}

// duration draws how long a fault lasts, with each order of magnitude equally likely.
func (n *nemesis) duration() uint64 {
	s := n.w.scenario
	least := max(electionNanos(s)/8, 1)
	return n.w.source.ChooseLog(n.times, least, max(s.Nemesis.DurationNanos, least))
}

// move handles an eventMove.
func (n *nemesis) move() {
	w := n.w
	if n.stopped {
		return
	}
	s := w.scenario
	kind := n.kinds[w.source.Pick(n.moves, n.odds)]
	if kind != scenario.FaultCount {
		switch {
		case n.armed == triggerNone && w.source.Chance(n.moves, uint32(s.Nemesis.Ambush), 100):
			n.armTrigger(kind)
		default:
			n.start(kind, -1)
		}
		if n.cascade == 0 && w.source.Chance(n.moves, uint32(s.Nemesis.Cascade), 100) {
			n.cascade = 1 + w.source.Choose(n.moves, 4)
		}
	}
	w.queue.push(n.pause(), eventMove, 0, 0)
}

// armTrigger makes the fault wait for a random trigger.
func (n *nemesis) armTrigger(kind scenario.FaultKind) {
	n.ambush = kind
	n.arm(n.w, n.moves, allTriggers[:])
}

// fire implements ambusher. It starts the fault whose trigger has occurred.
func (n *nemesis) fire() {
	if !n.pending {
		return
	}
	n.pending = false
	n.start(n.ambush, n.chosen)
}

// start starts a fault. chosen is the replica at which its trigger occurred, or -1.
func (n *nemesis) start(kind scenario.FaultKind, chosen int) {
	w := n.w
	switch kind {
	case scenario.FaultSplit, scenario.FaultIsolate, scenario.FaultOneWay, scenario.FaultBridge, scenario.FaultRing, scenario.FaultMatrix:
		n.part(kind, chosen)
	case scenario.FaultClog:
		n.clog(chosen)
	case scenario.FaultSwizzle:
		n.swizzle()
	case scenario.FaultDepose:
		n.depose(chosen)
	case scenario.FaultCrash:
		v := n.victim(chosen)
		n.kill(kind, 1<<v, downCrash)
	case scenario.FaultPowerOne:
		n.kill(kind, 1<<n.victim(chosen), downPower)
	case scenario.FaultPowerMinority:
		n.kill(kind, n.some(chosen, (bits.OnesCount64(w.electorate())-1)/2), downPower)
	case scenario.FaultPowerMajority:
		n.kill(kind, n.some(chosen, bits.OnesCount64(w.electorate())/2+1), downPower)
	case scenario.FaultPowerAll:
		n.kill(kind, 1<<len(w.hosts)-1, downPower)
	case scenario.FaultPause:
		n.pauseProcess(n.victim(chosen))
	case scenario.FaultDiskSlow, scenario.FaultDiskStall, scenario.FaultApplySlow, scenario.FaultApplyStall:
		n.slow(kind, n.victim(chosen))
	case scenario.FaultDiskFail:
		w.hosts[n.victim(chosen)].writes.failing = true
	case scenario.FaultClockFast, scenario.FaultClockSlow, scenario.FaultClockStop, scenario.FaultClockJump:
		n.skew(kind, n.victim(chosen))
	}
}

// victim draws a replica: the one at which the trigger occurred, the leader, or any.
func (n *nemesis) victim(chosen int) int {
	w := n.w
	c := w.source.Choose(n.victims, 8)
	if chosen >= 0 && c != 7 {
		return chosen
	}
	if l := w.leader(); l >= 0 && c < 4 {
		return l
	}
	set := w.machines()
	return nth(set, w.source.Choose(n.victims, bits.OnesCount64(set)))
}

// some draws a set of voters of the given size, which usually includes the chosen replica or the leader.
func (n *nemesis) some(chosen, size int) uint64 {
	w := n.w
	size = max(size, 1)
	first := n.victim(chosen)
	set := uint64(1) << first
	pool := w.electorate()
	k := bits.OnesCount64(pool)
	for bits.OnesCount64(set) < size && pool&^set != 0 {
		for v := w.source.Choose(n.victims, k); ; v = (v + 1) % k {
			if m := nth(pool, v); set>>m&1 == 0 {
				set |= 1 << m
				break
			}
		}
	}
	return set
}

// slot records a fault of one replica, and schedules its end.
func (n *nemesis) slot(kind scenario.FaultKind, host int, nanos uint64) uint32 {
	return n.slotFor(kind, host, nanos, "")
}

// slotFor is like slot, for a fault that hits several replicas or needs the description what.
func (n *nemesis) slotFor(kind scenario.FaultKind, host int, nanos uint64, what string) uint32 {
	if host >= 0 {
		what = strings.TrimSuffix(show.Replica(uint64(host)+1)+", "+what, ", ")
	}
	var slot uint32
	if k := len(n.free); k > 0 {
		slot = n.free[k-1]
		n.free = n.free[:k-1]
	} else {
		n.faults = append(n.faults, fault{})
		slot = uint32(len(n.faults) - 1)
	}
	n.faults[slot] = fault{kind: kind, used: true, host: int8(host)}
	n.w.queue.push(n.w.now+nanos, eventEnd, 0, slot)
	n.w.emitLasting(lastingFault{kind: kind, replica: host, what: what, slot: slot, hasSlot: true, until: never,
		inEffect: func() bool { return n.inEffect(slot) }}, [2]uint64{0, nanos})
	n.w.fault(kind)
	return slot
}

// inEffect reports whether the fault in a slot still has its effect. It may lose that before its eventEnd.
func (n *nemesis) inEffect(slot uint32) bool {
	w, f := n.w, &n.faults[slot]
	if !f.used {
		return false
	}
	switch f.kind {
	case scenario.FaultSplit, scenario.FaultIsolate, scenario.FaultOneWay, scenario.FaultBridge, scenario.FaultRing, scenario.FaultMatrix:
		return n.partition == slot+1
	case scenario.FaultDepose:
		return f.at == 0 || n.partition == slot+1 // its partition begins with its second step
	case scenario.FaultClog:
		return f.clogged
	case scenario.FaultPause:
		return w.hosts[f.host].paused
	case scenario.FaultDiskSlow, scenario.FaultApplySlow:
		return w.hosts[f.host].deviceOf(f.kind).slowUntil == f.slowUntil
	case scenario.FaultDiskStall, scenario.FaultApplyStall:
		return w.hosts[f.host].deviceOf(f.kind).stalled(w)
	}
	return true
}

// deviceOf returns the device that a fault of this kind slows or stalls.
func (h *host) deviceOf(kind scenario.FaultKind) *device {
	if kind == scenario.FaultApplySlow || kind == scenario.FaultApplyStall {
		return &h.applier
	}
	return &h.disk.device
}

// kill ends the processes in set at the same instant, and schedules their restarts.
func (n *nemesis) kill(kind scenario.FaultKind, set uint64, why downReason) {
	w := n.w
	hit := uint64(0)
	for i := range w.hosts {
		h := &w.hosts[i]
		if set>>i&1 == 0 || h.replica == nil {
			continue
		}
		hit |= 1 << i
		h.stop(why)
		w.queue.push(w.now+n.duration(), eventStart, uint8(i), h.incarnation)
	}
	if hit != 0 {
		w.fault(kind)
		w.emitFault(-1, uint64(kind), 0, set, 0, show.Set(hit))
	}
}

func (n *nemesis) pauseProcess(v int) {
	h := &n.w.hosts[v]
	if h.replica == nil || h.paused {
		return
	}
	nanos := n.duration()
	if h.role.role == core.RoleLeader && nanos > electionNanos(n.w.scenario) {
		n.w.mark(check.MarkLeaderPaused)
	}
	n.slot(scenario.FaultPause, v, nanos)
	h.pause()
}

func (n *nemesis) slow(kind scenario.FaultKind, v int) {
	w := n.w
	d := w.hosts[v].deviceOf(kind)
	nanos := n.duration()
	if kind == scenario.FaultDiskSlow || kind == scenario.FaultApplySlow {
		d.slowUntil = w.now + nanos
		d.slowFactor = w.source.ChooseLog(n.times, 4, 256)
		slot := n.slotFor(kind, v, nanos, fmt.Sprintf("%d times slower", d.slowFactor))
		n.faults[slot].slowUntil = d.slowUntil
	} else {
		n.slot(kind, v, nanos)
		d.stalledUntil = max(d.stalledUntil, w.now+nanos)
	}
}

func (n *nemesis) skew(kind scenario.FaultKind, v int) {
	w := n.w
	h := &w.hosts[v]
	if kind == scenario.FaultClockJump {
		timeout := electionNanos(w.scenario)
		n.jump(v, w.source.ChooseLog(n.times, timeout/8, timeout*32))
		return
	}
	for i := range n.faults {
		if f := &n.faults[i]; f.used && int(f.host) == v && f.rate != 0 {
			return // a clock has one fault at a time
		}
	}
	nanos, percent := n.duration(), uint64(0)
	switch kind {
	case scenario.FaultClockFast:
		percent = w.source.ChooseRange(n.times, 110, 800)
	case scenario.FaultClockSlow:
		percent = w.source.ChooseRange(n.times, 10, 90)
	}
	f := &n.faults[n.slotFor(kind, v, nanos, fmt.Sprintf("at %d %%", percent))]
	f.rate = h.clock.Rate
	h.setRate(f.rate * percent / 100)
}

// jump advances the clock of a replica.
func (n *nemesis) jump(v int, nanos uint64) {
	w := n.w
	if nanos > electionNanos(w.scenario) {
		w.mark(check.MarkClockJump)
	}
	w.fault(scenario.FaultClockJump)
	w.emitFault(v, uint64(scenario.FaultClockJump), 0, nanos, 0,
		show.Replica(uint64(v)+1)+", ahead by "+show.Seconds(nanos))
	w.hosts[v].jump(nanos)
}

// end handles an eventEnd.
func (n *nemesis) end(slot uint32) {
	f := &n.faults[slot]
	if !f.used {
		return
	}
	if (f.kind == scenario.FaultSwizzle && !n.swizzleOn(f, slot)) || (f.kind == scenario.FaultDepose && !n.continueDepose(slot)) {
		return
	}
	n.undo(f, slot)
}

// undo ends a fault.
func (n *nemesis) undo(f *fault, slot uint32) {
	w := n.w
	// The hashes of saved failures cover this moment, even if the fault has lost its effect earlier.
	w.fold(TraceFaultEnd, int(f.host), uint64(f.kind), uint64(slot), 0, 0)
	f.used = false
	w.announceEnds(w.now)

	if n.partition == slot+1 {
		n.reconnect()
	}
	switch {
	case f.kind == scenario.FaultDepose:
		if f.at == 0 {
			n.unclogLeader(netsim.End(f.host), false)
		}
	case f.kind == scenario.FaultClog:
		n.released = w.network.Unclog(w.now, f.from, f.to, n.released[:0])
		w.release(n.released)
	case f.kind == scenario.FaultPause:
		if h := &w.hosts[f.host]; h.paused {
			h.resume()
			w.touched(h.index)
		}
	case f.rate != 0:
		w.hosts[f.host].setRate(f.rate)
	}
	*f = fault{}
	n.free = append(n.free, slot)
}

// heal implements faultDriver.
func (n *nemesis) heal() {
	n.stopped = true
	n.disarm()
	for slot := range n.faults {
		if f := &n.faults[slot]; f.used {
			n.undo(f, uint32(slot))
		}
	}
}

// faultWeights are the relative frequencies with which the nemesis starts faults.
var faultWeights = [scenario.FaultCount]uint32{
	scenario.FaultSplit: 5, scenario.FaultIsolate: 6, scenario.FaultOneWay: 3, scenario.FaultBridge: 3, scenario.FaultRing: 2, scenario.FaultMatrix: 3,
	scenario.FaultClog: 3, scenario.FaultSwizzle: 2, scenario.FaultDepose: 6,
	scenario.FaultCrash: 6, scenario.FaultPowerOne: 4, scenario.FaultPowerMinority: 2, scenario.FaultPowerMajority: 4, scenario.FaultPowerAll: 3,
	scenario.FaultPause: 5, scenario.FaultDiskSlow: 2, scenario.FaultDiskStall: 3, scenario.FaultDiskFail: 3, scenario.FaultApplySlow: 2, scenario.FaultApplyStall: 3,
	scenario.FaultClockFast: 2, scenario.FaultClockSlow: 2, scenario.FaultClockStop: 1, scenario.FaultClockJump: 2,
}
