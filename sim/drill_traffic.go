package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// heartbeats returns the most heartbeats that a leader can have sent to each replica in the given number of ticks.
func (h *host) heartbeats(ticks uint64) uint64 {
	return ticks/uint64(min(h.configured.own.heartbeat, h.configured.agreed.heartbeat)) + 2
}

// drillClients runs a drill in which clients take part, and repeats it if something else intervenes.
func (d *driller) drillClients(kind plan.Drill, drill func(leader int) drillEnd) (end drillEnd) {
	// A follower at its limit accepts entries later. That spoils the counts of messages, and with a slow state machine
	// also the time bounds.
	counts := kind == plan.DrillCalm || kind == plan.DrillCatchUp
	if d.scenario.Limits.UnappliedBytes < plan.DrillBytes && (counts || !d.permanentFaultsEnded) {
		return drillSkipped("the limit on unapplied entries is low")
	}

	d.network.Order() // a reordered message may be sent again
	for range drillTries {
		if !d.await(electTimeouts, func() bool { return d.stable() && d.settings.round == 0 }) {
			return drillAbandoned(reasonUnstable) // the recovery check reports why
		}
		end = drill(d.leader())
		d.traffic.on = false
		if end.outcome != DrillAbandoned || end.reason == reasonNeedsSnapshot {
			break
		}
	}
	return end
}

// reasonNeedsSnapshot ends a catch-up drill whose entries the leader has compacted. Another try would meet the same.
const reasonNeedsSnapshot = "the replica needs a snapshot, so its entries cannot be counted"

// stays runs the cluster for a while, and reports false if the leader changes.
func (d *driller) stays(leader int, timeouts uint64) bool {
	term := d.hosts[leader].role.term
	return !d.await(timeouts, func() bool { return d.leader() != leader || d.hosts[leader].role.term != term }) && !d.over()
}

// operate has a client send one command to the replica at position at, or to any replica if at is negative. It reports
// whether the command was answered.
func (d *driller) operate(client, at int) bool {
	c := &d.clients[client]
	if c.state != clientIdle {
		return false
	}
	for i := range d.clients {
		d.clients[i].wakeAt++ // cancel the other clients' next operations
	}
	if at >= 0 {
		c.target = at
	}
	d.probeAnswered = false
	c.wake(d.now)
	return d.await(electTimeouts, func() bool { return d.probeAnswered && d.quiet() })
}

// steadyWrites is how many writes drillSteadyTraffic counts the messages of.
const steadyWrites = 6

// starts returns a number that grows whenever a process starts or stops.
func (d *driller) starts() (n uint64) {
	for i := range d.hosts {
		n += uint64(d.hosts[i].incarnation)
	}
	return n
}

// drillSteadyTraffic counts the messages of an idle cluster, and then those of one write after another. A scenario calls
// this drill "calm", but it is not the calm at the end of a run.
func (d *driller) drillSteadyTraffic(leader int) drillEnd {
	h, traffic := &d.hosts[leader], &d.traffic
	c := h.replica.Core().Configuration()
	starts := d.starts()
	if !d.stays(leader, 2) || d.starts() != starts {
		return drillAbandoned(reasonLeaderChanged)
	}
	d.checkDue(leader)

	traffic.begin(d.world, h)
	ticks, last := h.clock.Delivered, h.replica.Core().Status().Last.Index
	if !d.stays(leader, 2) {
		return drillAbandoned(reasonLeaderChanged)
	}
	d.checkTraffic(leader, &c, h.clock.Delivered-ticks, last)

	// traffic.checkTimely times a read at each member.
	for _, id := range spec.Members(&c) {
		if at := int(id) - 1; d.hosts[at].replica != nil && !d.over() {
			d.drilled.passed = false
			d.operator.send(plan.OpBarrier, at, core.Change{}, 0)
			d.await(drillTimeouts, func() bool { return d.drilled.passed })
		}
	}
	if !d.stays(leader, 1) || !traffic.on {
		return drillAbandoned(reasonLeaderChanged)
	}

	traffic.begin(d.world, h)
	ticks, last = h.clock.Delivered, h.replica.Core().Status().Last.Index
	for i := range steadyWrites {
		if d.over() || !d.operate(i%len(d.clients), leader) {
			return drillAbandoned(reasonUnanswered)
		}
	}
	if d.leader() != leader || !traffic.on {
		return drillAbandoned(reasonLeaderChanged)
	}
	d.checkTraffic(leader, &c, h.clock.Delivered-ticks, last)
	return drillCompleted
}

// checkTraffic checks that the leader has sent each member one heartbeat per interval and each entry after last, and
// has received one response to each. Twice as much is accepted, because an implementation may repeat the last entry to
// check that the logs match.
func (d *driller) checkTraffic(leader int, c *core.Configuration, ticks uint64, last core.Index) {
	h := &d.hosts[leader]
	if !d.traffic.on || h.replica.Core().Status().Successor != 0 { // a voter of higher priority is taking over
		return
	}
	entries := 2 * uint64(h.replica.Core().Status().Last.Index-last)
	beats := 2 * h.heartbeats(ticks)
	// One entry and some heartbeats may have been unanswered when counting began.
	early := 2 + 2*d.traffic.wayNanos/(d.scenario.TickNanos*uint64(checkerWorld{d.clusterMonitor}.HeartbeatTicks()))
	for _, id := range spec.Members(c) {
		to := int(id) - 1
		if to == leader || d.hosts[to].replica == nil || d.over() {
			continue
		}
		out, back := d.traffic.link(leader, to), d.traffic.link(to, leader)
		if _, _, kept := h.replica.Core().Position(last); !kept && out.chunks > 0 {
			continue // a snapshot was taken before the entries reached this replica, and the log keeps no tail
		}
		what := ""
		switch {
		case out.entries > entries+beats/2:
			what = fmt.Sprintf("%d entries", out.entries)
		case out.appends > beats+entries:
			what = fmt.Sprintf("%d appends", out.appends)
		case out.others+out.chunks > 0:
			what = fmt.Sprintf("%d messages of other kinds", out.others+out.chunks)
		case back.appends > 2*out.appends+early || back.others > 0:
			what = fmt.Sprintf("%d appends, and was answered %d times", out.appends, back.appends+back.others)
		}
		if what != "" {
			d.failAt(Liveness, leader, PropertyWaste, fmt.Sprintf(
				"without faults, it sent replica %d %s, where %d for new entries and %d heartbeats were enough",
				id, what, entries, beats))
		}
	}
}

// drillCatchUp isolates a replica, has the others commit writes, and reconnects it.
func (d *driller) drillCatchUp(leader int) drillEnd {
	st := d.stream("drill/catch-up", 0, 0)
	c := d.hosts[leader].replica.Core().Configuration()
	other := d.otherVoter(&c, d.hosts[leader].id)
	if other == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}
	away := int(other) - 1
	if d.source.Chance(st, 1, 3) {
		away = leader
	}
	if !d.dispensable(away) {
		return drillSkipped(reasonNoSpareVoter)
	}

	d.isolate(away)
	defer func() { d.partition(nil) }()
	d.steady = steadyLeader{} // the leader may lose its leadership
	if away == leader {
		// These commands stay in the old leader's log, and conflict with later entries.
		for i := range d.clients {
			d.probeAnswered = false
			d.clients[i].target = leader
			d.clients[i].wake(d.now)
		}
		if !d.await(electTimeouts, func() bool { l := d.leader(); return l >= 0 && l != leader && d.probeAnswered && d.quiet() }) {
			return drillAbandoned(reasonUnanswered)
		}
	}
	for i := range 1 + d.source.Choose(st, 32) {
		l := d.leader()
		if l < 0 || !d.operate(i%len(d.clients), l) {
			return drillAbandoned(reasonUnanswered)
		}
	}
	return d.checkCatchUp(away)
}

// sendsSnapshot reports whether a leader is sending a snapshot to a replica.
func (d *driller) sendsSnapshot(leader, to int) (sends bool) {
	d.hosts[leader].replica.Core().Peers(func(p *progress.Progress) {
		sends = sends || (p.ID == d.hosts[to].id && p.State == progress.Snapshot)
	})
	return sends
}

// checkCatchUp reconnects a replica, and checks that it is sent little more than it lacks. A snapshot transfer
// that the leader has not given up may continue.
func (d *driller) checkCatchUp(away int) drillEnd {
	leader := d.leader()
	if leader < 0 || leader == away {
		return drillAbandoned(reasonLeaderChanged)
	}
	h := &d.hosts[leader]
	from, to := h.replica.Core(), d.hosts[away].replica.Core()
	first, terms, last, known := divergence(from, to)
	known = known && !d.sendsSnapshot(leader, away)
	ticks := h.clock.Delivered
	term := h.role.term
	d.partition(nil)
	d.traffic.begin(d.world, h)
	caught := func() bool { return d.leader() != leader || (to.Status().Last.Index >= last && d.stable()) }
	if !d.await(electTimeouts, caught) {
		return drillAbandoned(reasonUnstable) // the recovery check reports a replica that never catches up
	}
	if d.leader() != leader || h.role.term != term || !d.traffic.on {
		return drillAbandoned(reasonLeaderChanged)
	}

	end := from.Status().Last.Index
	out, back := d.traffic.link(leader, away), d.traffic.link(away, leader)
	missing := uint64(end - first)
	page := min(d.scenario.Limits.MessageBytes, d.scenario.Limits.InflightBytes)
	beats := h.heartbeats(h.clock.Delivered - ticks)
	if _, _, kept := from.Position(first); !known || !kept {
		return drillAbandoned(reasonNeedsSnapshot)
	}
	what := ""
	switch {
	case out.chunks > 0:
		what = fmt.Sprintf("%d chunks of a snapshot", out.chunks)
	case out.entries > 2*missing+out.entries/max(out.pages, 1)*2+2: // twice the minimum, as in checkTraffic
		what = fmt.Sprintf("%d entries", out.entries)
	case out.pages > 3*out.bytes/max(page, 1)+4:
		what = fmt.Sprintf("%d appends with %d entries of %d bytes in all", out.pages, out.entries, out.bytes)
	case back.rejections > terms+2+beats:
		what = fmt.Sprintf("so many probes that %d were rejected", back.rejections)
	}
	if what != "" {
		return d.failDrill(leader, PropertyWaste, fmt.Sprintf(
			"replica %d came back and lacked the %d entries after %d, with entries of %d other terms in their place; it was sent %s",
			away+1, missing, first, terms, what))
	}
	return drillCompleted
}

// divergence compares the log of to with that of the leader from. It returns the last index at which they agree, the
// number of conflicting terms in to after that, and the leader's last index. known is false if a log does not reach
// back that far.
func divergence(from, to *core.Raft) (at core.Index, terms uint64, last core.Index, known bool) {
	st := to.Status()
	last = from.Status().Last.Index
	previous := core.Term(0)
	for at = min(st.Last.Index, last); at > 0; at-- {
		term, chain, ok := to.Position(at)
		own, same, kept := from.Position(at)
		if !ok || !kept || (term == own && chain == same) {
			return at, terms, last, ok && kept
		}
		if term != previous {
			terms, previous = terms+1, term
		}
	}
	return at, terms, last, false
}
