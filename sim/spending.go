package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A cluster that does twice as much as it has to, or only with the next heartbeat, is as correct as any other. So two drills count
// what replicas send while nothing is wrong, and how long they take: one with a write at a time, one while a replica gets what it has
// missed. What they may need is known, because links, disks and clocks are well.

// spending counts messages between replicas, and notes how long things take.
type spending struct {
	w     *world
	on    bool // until a replica starts, which then needs more than others
	hosts int
	term  core.Term      // of the leader, which is to stay
	links []linkSpending // by sender, then receiver
	// wayNanos is the longest that a message was on its way, and workNanos the longest that a disk or a state machine took.
	wayNanos, workNanos uint64
}

type linkSpending struct {
	appends, chunks uint64 // messages; an append may be a heartbeat
	pages           uint64 // appends with entries
	entries, bytes  uint64 // in them
	rejections      uint64
	others          uint64
}

// begin begins to count.
func (s *spending) begin(w *world, leader *host) {
	*s = spending{w: w, on: true, term: leader.role.term, hosts: len(w.hosts), links: make([]linkSpending, len(w.hosts)*len(w.hosts))}
}

func (s *spending) link(from, to int) *linkSpending { return &s.links[from*s.hosts+to] }

// sent counts a message.
func (s *spending) sent(from, to int, m *core.Message, arrives []netsim.Delivery) {
	for i := range arrives {
		s.wayNanos = max(s.wayNanos, arrives[i].At-s.w.now)
	}
	l := s.link(from, to)
	switch m.Kind {
	case core.KindAppendEntries:
		l.appends++
		if entries := m.AppendEntries.Entries; len(entries) > 0 {
			l.pages++
			l.entries += uint64(len(entries))
			for i := range entries {
				l.bytes += entries[i].Bytes()
			}
		}
	case core.KindAppendEntriesResponse:
		if m.AppendEntriesResponse.Reject {
			l.rejections++
		}
		l.appends++
	case core.KindInstallSnapshot:
		l.chunks++
	case core.KindTimeoutNow: // to a voter of higher priority
	default:
		l.others++
	}
}

// checkTimely: a write takes a round trip, in which disks write once, and then the state machine. A read takes a round trip, or two if
// a round is out, and one more if a follower is asked. A disk or state machine may have to end what it is doing first.
func (s *spending) checkTimely(h *host, q *request) {
	if !s.on || s.w.over() || h.role.term != s.term {
		return
	}
	ways, works, what := uint64(2), uint64(5), "a write"
	if q.read {
		ways, works, what = 4, 2, "a read"
		if h.role.role != core.RoleLeader {
			ways = 6
		}
	}
	if !q.read && s.w.scenario.Limits.InflightMessages == 1 {
		ways += 2 // an entry that the leader proposes itself, when a key expires, may be on its way
	}
	if took := s.w.now - q.since; took > ways*s.wayNanos+works*s.workNanos+s.w.scenario.BatchNanos {
		s.w.failAt(Liveness, h.index, PropertyPromises, fmt.Sprintf("in calm weather %s took it %d ns, although no message took more than %d ns, and no disk or state machine more than %d ns",
			what, took, s.wayNanos, s.workNanos))
	}
}

// heartbeats returns how many heartbeats a leader may have sent to each replica in so many of its ticks.
func (h *host) heartbeats(ticks uint64) uint64 {
	return ticks/uint64(min(h.configured.told.heartbeat, h.configured.agreed.heartbeat)) + 2
}

// count does one of the two drills, or that of deadlines.
func (w *world) count(kind plan.Drill) {
	if w.scenario.Limits.UnappliedBytes < drillRoomBytes {
		return // a follower without room takes entries later
	}
	w.network.Order() // a message that was overtaken may be sent again
	for range drillTries {
		if !w.await(electTimeouts, func() bool { return w.calm() && w.settings.round == 0 }) {
			return // recovery tells why
		}
		done := false
		switch kind {
		case plan.DrillCalm:
			done = w.drillCalm(w.leader())
		case plan.DrillCatchUp:
			done = w.drillCatchUp(w.leader())
		case plan.DrillExpire:
			done = w.drillExpire(w.leader())
		}
		if w.spending.on = false; done && !w.over() {
			w.mark(check.MarkDrilled)
			return
		}
	}
}

// stays runs the cluster for a while, and reports false if the leader changes.
func (w *world) stays(leader int, timeouts uint64) bool {
	term := w.hosts[leader].role.term
	return !w.await(timeouts, func() bool { return w.leader() != leader || w.hosts[leader].role.term != term }) && !w.over()
}

// operate has a client do one operation that changes something, at a replica or wherever it likes (at < 0), and reports whether it was
// answered.
func (w *world) operate(client, at int) bool {
	c := &w.clients[client]
	if c.state != clientIdle {
		return false
	}
	for i := range w.clients {
		w.clients[i].wakeAt++ // the others wait for their turn
	}
	if at >= 0 {
		c.target = at
	}
	w.probeAnswered = false
	c.wake(w.now)
	return w.await(electTimeouts, func() bool { return w.probeAnswered && w.quiet() })
}

const (
	calmWrites = 6
	// drillRoomBytes is more than all clients together write in a drill.
	drillRoomBytes = 1 << 20
)

// starts counts how often processes have started.
func (w *world) starts() (n uint64) {
	for i := range w.hosts {
		n += uint64(w.hosts[i].incarnation)
	}
	return n
}

// drillCalm has the cluster do nothing, and then one write after another. It reports false if the leader did not stay.
func (w *world) drillCalm(leader int) bool {
	h, s := &w.hosts[leader], &w.spending
	c := h.replica.Core().Configuration()
	starts := w.starts()
	if !w.stays(leader, 2) || w.starts() != starts {
		return false
	}
	w.checkDue(leader)
	s.begin(w, h)
	ticks, last := h.clock.delivered, h.replica.Core().Status().Last.Index
	if !w.stays(leader, 2) {
		return false
	}
	w.checkSpending(leader, &c, h.clock.delivered-ticks, last)
	c.Each(func(id core.ReplicaID) {
		if at := int(id) - 1; w.hosts[at].replica != nil && !w.over() {
			w.drilled.passed = false
			w.operator.send(plan.OpBarrier, at, core.Change{}, 0)
			w.await(drillTimeouts, func() bool { return w.drilled.passed })
		}
	})
	if !w.stays(leader, 1) || !s.on {
		return false
	}
	s.begin(w, h)
	ticks, last = h.clock.delivered, h.replica.Core().Status().Last.Index
	for i := range calmWrites {
		if w.over() || !w.operate(i%len(w.clients), leader) {
			return false
		}
	}
	if w.leader() != leader || !s.on {
		return false
	}
	w.checkSpending(leader, &c, h.clock.delivered-ticks, last)
	return true
}

// checkSpending: a leader sends each member a heartbeat in each interval, and each entry after last, and is answered each time. Twice as
// much is still right: an implementation may well repeat the last entry to ask whether the logs match.
func (w *world) checkSpending(leader int, c *core.Configuration, ticks uint64, last core.Index) {
	h := &w.hosts[leader]
	if !w.spending.on || h.replica.Core().Status().Successor != 0 { // a voter of higher priority takes over
		return
	}
	entries := 2 * uint64(h.replica.Core().Status().Last.Index-last)
	beats := 2 * h.heartbeats(ticks)
	// So much was not answered yet when the count began: an entry, and heartbeats.
	early := 2 + 2*w.spending.wayNanos/(w.scenario.TickNanos*uint64(checkerWorld{w}.HeartbeatTicks()))
	c.Each(func(id core.ReplicaID) {
		to := int(id) - 1
		if to == leader || w.hosts[to].replica == nil || w.over() {
			return
		}
		out, back := w.spending.link(leader, to), w.spending.link(to, leader)
		if _, _, kept := h.replica.Core().Position(last); !kept && out.chunks > 0 {
			return // a snapshot was taken before the entries reached this replica, and the log keeps no tail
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
			w.failAt(Liveness, leader, PropertyWaste, fmt.Sprintf("in calm weather it sent replica %d %s, where %d for new entries and %d heartbeats were enough", id, what, entries, beats))
		}
	})
}

// drillCatchUp cuts off a replica, has the others write, and lets it come back. It reports false if something else came in between.
func (w *world) drillCatchUp(leader int) bool {
	st := w.stream("drill/catch-up", 0, 0)
	c := w.hosts[leader].replica.Core().Configuration()
	other := w.otherVoter(&c, w.hosts[leader].id)
	if other == 0 {
		return true
	}
	away := int(other) - 1
	if w.source.Chance(st, 1, 3) {
		away = leader
	}
	standings := w.checker.Standings()
	standings[away].Up = false
	if check.MayStall(standings, w.links) {
		return true
	}
	receiving := w.sendsSnapshot(leader, away)
	w.network.Partition(netsim.TwoSides(len(w.hosts), 1<<away))
	w.emitFault(away, uint64(FaultIsolate), 0, 1<<away, 0, false, replicaText(uint64(w.hosts[away].id)))
	defer w.network.Partition(nil)
	w.steady = steadyLeader{} // it may lose its leadership
	if away == leader {
		// What it is asked now stays in its log, and is in the way later.
		for i := range w.clients {
			w.probeAnswered = false
			w.clients[i].target = leader
			w.clients[i].wake(w.now)
		}
		if !w.await(electTimeouts, func() bool { l := w.leader(); return l >= 0 && l != leader && w.probeAnswered && w.quiet() }) {
			return false
		}
	}
	for i := range 1 + w.source.Choose(st, 32) {
		l := w.leader()
		if l < 0 || !w.operate(i%len(w.clients), l) {
			return false
		}
	}
	return w.checkCatchUp(away, receiving)
}

// sendsSnapshot reports whether a leader has a snapshot on its way to a replica.
func (w *world) sendsSnapshot(leader, to int) (sends bool) {
	w.hosts[leader].replica.Core().Peers(func(p *progress.Progress) {
		sends = sends || p.ID == w.hosts[to].id && p.State == progress.Snapshot
	})
	return sends
}

// checkCatchUp lets a replica come back, and counts what it gets: what it lacks, and little more. If it was receiving a snapshot when
// it was cut off, it may have all of that without the leader knowing.
func (w *world) checkCatchUp(away int, receiving bool) bool {
	leader := w.leader()
	if leader < 0 || leader == away {
		return false
	}
	h := &w.hosts[leader]
	from, to := h.replica.Core(), w.hosts[away].replica.Core()
	first, terms, last, known := parting(from, to)
	known = known && !receiving && !w.sendsSnapshot(leader, away)
	ticks := h.clock.delivered
	term := h.role.term
	w.network.Partition(nil)
	w.spending.begin(w, h)
	caught := func() bool { return w.leader() != leader || to.Status().Last.Index >= last && w.calm() }
	if !w.await(electTimeouts, caught) || w.leader() != leader || h.role.term != term || !w.spending.on {
		return false // recovery tells if it never comes back
	}
	end := from.Status().Last.Index
	out, back := w.spending.link(leader, away), w.spending.link(away, leader)
	missing := uint64(end - first)
	page := min(w.scenario.Limits.MessageBytes, w.scenario.Limits.InflightBytes)
	beats := h.heartbeats(h.clock.delivered - ticks)
	if _, _, kept := from.Position(first); !known || !kept {
		return true // it needs a snapshot
	}
	what := ""
	switch {
	case out.chunks > 0:
		what = fmt.Sprintf("%d chunks of a snapshot", out.chunks)
	case out.entries > 2*missing+out.entries/max(out.pages, 1)*2+2: // twice, as in checkSpending
		what = fmt.Sprintf("%d entries", out.entries)
	case out.pages > 3*out.bytes/max(page, 1)+4:
		what = fmt.Sprintf("%d appends with %d entries of %d bytes in all", out.pages, out.entries, out.bytes)
	case back.rejections > terms+2+beats:
		what = fmt.Sprintf("so many probes that %d were rejected", back.rejections)
	}
	if what != "" {
		w.failAt(Liveness, leader, PropertyWaste, fmt.Sprintf("replica %d came back and lacked the %d entries after %d, with entries of %d other terms in their place; it was sent %s", away+1, missing, first, terms, what))
	}
	return true
}

// parting returns the last index at which a log agrees with that of a leader, how many terms it has after that which the leader's has not,
// and where the leader's ends. It reports false if the leader's log does not go back that far.
func parting(from, to *core.Raft) (at core.Index, terms uint64, last core.Index, known bool) {
	st := to.Status()
	last = from.Status().Last.Index
	previous := core.Term(0)
	for at = min(st.Last.Index, last); at > 0; at-- {
		term, chain, ok := to.Position(at)
		own, same, kept := from.Position(at)
		if !ok || !kept || term == own && chain == same {
			return at, terms, last, ok && kept
		}
		if term != previous {
			terms, previous = terms+1, term
		}
	}
	return at, terms, last, false
}
