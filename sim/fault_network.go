package sim

import (
	"fmt"
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// setRules puts the packet faults of the scenario into effect, for the packets that the rules first do not cover.
func (w *world) setRules(first ...netsim.Rule) {
	s := w.scenario
	l := &s.Links
	w.filtered = len(first) > 0
	on := func(k scenario.FaultKind, weight uint32) uint32 {
		if s.Faults.Has(k) {
			return weight
		}
		return 0
	}
	weights := netsim.Weights{
		Lost:       on(scenario.FaultLoss, l.Loss),
		Duplicated: on(scenario.FaultDuplicate, l.Duplicate),
		Reordered:  on(scenario.FaultReorder, l.Reorder),
		Straggling: on(scenario.FaultStraggle, l.Straggle),
		Corrupted:  on(scenario.FaultCorrupt, l.Corrupt),
	}
	sum := weights.Lost + weights.Duplicated + weights.Reordered + weights.Straggling + weights.Corrupted
	if sum == 0 {
		w.network.SetRules(first...)
		return
	}
	weights.OnTime = 10_000 - min(sum, 9_000)
	w.network.SetRules(append(first, netsim.Rule{
		Links: netsim.All(len(w.hosts)), Weights: weights, Reorder: l.ReorderNanos, Straggle: l.StraggleNanos,
	})...)
}

// part starts a partition, which replaces the previous one, and decides on which side each client is.
func (n *nemesis) part(kind scenario.FaultKind, chosen int) {
	w := n.w
	size := w.installed // a replica that is installed later is on all sides
	voters := bits.OnesCount64(w.electorate())
	var m netsim.Matrix
	switch kind {
	case scenario.FaultIsolate:
		m = netsim.Isolate(size, netsim.End(n.victim(chosen)))
	case scenario.FaultSplit:
		// With the leader on the smaller side, logs diverge.
		m = netsim.TwoSides(size, n.some(chosen, 1+w.source.Choose(n.victims, max(voters-1, 1))))
	case scenario.FaultOneWay:
		// Choose replicas that can send but not receive, or the reverse.
		side := n.some(chosen, 1+w.source.Choose(n.victims, max(voters-1, 1)))
		if all := uint64(1)<<size - 1; side != all && w.source.Chance(n.victims, 1, 2) {
			side = all &^ side
		}
		m = netsim.OneWay(size, side)
	case scenario.FaultBridge:
		m = netsim.ShapeBridge.Draw(w.source, n.victims, size)
	case scenario.FaultRing:
		m = []netsim.Shape{netsim.ShapeRing, netsim.ShapeChain, netsim.ShapeStar}[w.source.Choose(n.victims, 3)].
			Draw(w.source, n.victims, size)
	default:
		m = netsim.ShapeAny.Draw(w.source, n.victims, size)
	}
	nanos := n.duration()
	n.partition = 0
	w.partition(m)
	n.partition = n.slotFor(kind, -1, nanos, show.Links(m)) + 1
	n.partClients(m)
}

// reconnect ends the current partition, for replicas and clients.
func (n *nemesis) reconnect() {
	w := n.w
	n.partition = 0
	w.partition(nil)
	for i := range w.clients {
		w.clients[i].reach = 1<<len(w.hosts) - 1
	}
}

// partClients puts each client on the side of one replica, or lets it reach all of them.
func (n *nemesis) partClients(m netsim.Matrix) {
	w := n.w
	mode := w.source.Choose(n.victims, 4)
	for i := range w.clients {
		c := &w.clients[i]
		reach := uint64(1)<<len(w.hosts) - 1
		at := -1
		switch {
		case mode == 1, mode == 3:
			at = w.source.Choose(n.victims, w.installed)
		case mode == 2 && w.leader() >= 0:
			at = w.leader()
		}
		if at >= 0 {
			reach = 0
			for j := range w.hosts {
				if j >= len(m) || m.Both(netsim.End(at), netsim.End(j)) {
					reach |= 1 << j
				}
			}
		}
		c.setReach(reach)
	}
}

func (n *nemesis) clog(chosen int) {
	w := n.w
	from := n.victim(chosen)
	to := w.source.Choose(n.victims, w.installed)
	if to == from {
		to = (to + 1) % w.installed
	}
	if to == from {
		return
	}
	for i := range n.faults {
		if f := &n.faults[i]; f.used && f.kind == scenario.FaultClog && f.from == netsim.End(from) && f.to == netsim.End(to) {
			return
		}
	}
	f := &n.faults[n.slotFor(scenario.FaultClog, -1, n.duration(), fmt.Sprintf("r%d to r%d", from+1, to+1))]
	f.from, f.to = netsim.End(from), netsim.End(to)
	f.clogged = true
	w.network.Clog(f.from, f.to)
}

func (n *nemesis) swizzle() {
	for i := range n.faults {
		if f := &n.faults[i]; f.used && f.kind == scenario.FaultSwizzle {
			return
		}
	}
	plan := netsim.DrawSwizzle(n.w.source, n.victims, n.w.installed)
	what := show.Ends(plan.Clog) + " clogged one after another, released in the order " + show.Ends(plan.Unclog)
	n.faults[n.slotFor(scenario.FaultSwizzle, -1, 0, what)].plan = plan
}

// swizzleOn does the next step of the plan, and reports whether it was the last.
func (n *nemesis) swizzleOn(f *fault, slot uint32) bool {
	w := n.w
	k := len(f.plan.Clog)
	if f.at < k {
		w.network.ClogEnd(f.plan.Clog[f.at])
	} else {
		n.released = w.network.UnclogEnd(w.now, f.plan.Unclog[f.at-k], n.released[:0])
		w.release(n.released)
	}
	f.at++
	if f.at == 2*k {
		return true
	}
	w.queue.push(w.now+1+n.duration()/uint64(2*k), eventEnd, 0, slot)
	return false
}

// depose cuts off a leader, so that the others elect a new one, and sends clients to the old one to provoke stale
// reads. Responses that its peers sent before the cut keep trickling in, so that it believes for as long as possible
// that it has a quorum.
func (n *nemesis) depose(chosen int) {
	w := n.w
	leader := w.leader()
	if chosen >= 0 && w.hosts[chosen].role.role == core.RoleLeader {
		leader = chosen
	}
	if leader < 0 {
		return
	}
	for i := range n.faults {
		if f := &n.faults[i]; f.used && f.kind == scenario.FaultDepose {
			return
		}
	}
	for p := range w.hosts {
		if p != leader {
			w.network.Clog(netsim.End(p), netsim.End(leader))
		}
	}
	n.slotFor(scenario.FaultDepose, leader, n.eighths(3),
		"the leader, is cut off for some election timeouts. Before that, messages to it are held back")
	if w.scenario.Faults.Has(scenario.FaultClockSlow) && w.source.Chance(n.victims, 1, 4) {
		n.skew(scenario.FaultClockSlow, leader)
	}
}

// eighths draws a duration of at most the given number of eighths of the minimum election timeout.
func (n *nemesis) eighths(most uint64) uint64 {
	return electionNanos(n.w.scenario) * most / 256 * uint64(1+n.w.source.Choose(n.times, 32))
}

// deposeSteps is the number of steps in a depose, which lasts about four election timeouts.
const deposeSteps = 12

// continueDepose does the next step of the plan, and reports whether it was the last.
func (n *nemesis) continueDepose(slot uint32) bool {
	w := n.w
	f := &n.faults[slot]
	leader := netsim.End(f.host)
	if f.at == 0 {
		n.partition = slot + 1
		w.partition(netsim.Isolate(len(w.hosts), leader))
		n.unclogLeader(leader, true)
	}
	f.at++
	if f.at == deposeSteps {
		return true
	}
	// The leader may be asked to resign while the others elect a successor. Its answer must then name the right one.
	if w.scenario.Operator.EveryNanos != 0 && w.hosts[f.host].role.role == core.RoleLeader &&
		w.source.Chance(w.stream("depose/resign", 0, 0), 1, 8) {
		n.operator.send(plan.OpResign, int(f.host), core.Change{}, 0)
	}
	// Some clients reach only the deposed leader, and some only the other replicas.
	for i := range w.clients {
		c := &w.clients[i]
		switch w.source.Choose(n.victims, 4) {
		case 1:
			c.target = int(leader)
			c.setReach(1 << leader)
		case 2:
			c.setReach((1<<len(w.hosts) - 1) &^ (1 << leader))
		}
	}
	w.queue.push(w.now+n.eighths(6), eventEnd, 0, slot)
	return false
}

// unclogLeader releases what a leader's peers have sent it. With late, each packet gets a random delay.
func (n *nemesis) unclogLeader(leader netsim.End, late bool) {
	w := n.w
	for i := range n.faults {
		if f := &n.faults[i]; f.kind == scenario.FaultClog && f.to == leader {
			f.clogged = false
		}
	}
	w.announceEnds(w.now)

	n.released = n.released[:0]
	for p := range w.hosts {
		if p != int(leader) {
			n.released = w.network.Unclog(w.now, netsim.End(p), leader, n.released)
		}
	}
	if late {
		for i := range n.released {
			n.released[i].At += n.eighths(20)
		}
	}
	w.release(n.released)
}
