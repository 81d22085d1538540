package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
)

// Partial connectivity: some links between replicas are cut for good, in one direction or
// in both, and nothing else goes wrong. If all replicas of some majority hear each other,
// a leader has to commit and to keep committing, whatever the replicas outside that
// majority send. The same holds if only one replica hears a majority and is heard by it,
// as long as no replica in that majority has a more up-to-date log: see
// check.MayStall.
//
// The links are cut after a leader has committed something, or from the start. From then
// on the run measures one command after another: every replica that leads is given the
// command until it is committed, and the next command follows after a pause. In some runs
// the pauses are short, so that no stall goes unnoticed. In others they are long: the
// replicas that are cut off then miss no entries, could be elected, and are the greater
// threat to the leader.

// Connectivity describes a run with partial connectivity.
type Connectivity struct {
	// Graph holds the links that stay open, by vertex. The seed decides which replica is
	// at which vertex, but the replica that leads when the links change is at vertex
	// Leader.
	Graph netsim.Matrix
	// Leader is the vertex of the leader; -1: the links are cut from the start.
	Leader int
	// Behind holds the vertices, as bits, of replicas that are cut off for a while before
	// the links change, so that they lack what is committed by then. They are at most a
	// minority, without Leader.
	Behind uint64
	Seed   uint64
	// Trace, if not nil, receives everything that happens.
	Trace func(*TraceEvent)
}

// DrawConnectivity returns the run of a graph with a seed; seeds are numbered from 1. In
// one of four runs the links are cut from the start. In the others each vertex leads in
// turn, and in every other round some replicas lack a part of the log.
func DrawConnectivity(graph netsim.Matrix, seed uint64) Connectivity {
	n := uint64(len(graph))
	c := Connectivity{Graph: graph, Leader: -1, Seed: seed}
	if seed%4 == 0 {
		return c
	}
	turn := (seed - 1) - (seed-1)/4
	c.Leader = int(turn % n)
	if turn/n%2 == 1 {
		src := choice.New(seed)
		st := src.Stream("connectivity/behind", 0, 0)
		for range (n - 1) / 2 {
			if v := src.Choose(st, int(n)); v != c.Leader {
				c.Behind |= 1 << v
			}
		}
	}
	return c
}

// RunOf returns the run of this case with a seed.
func (k *ConnectivityCase) RunOf(seed uint64) Connectivity {
	return Connectivity{Graph: k.Graph, Leader: k.Leader, Behind: k.Behind, Seed: seed}
}

const (
	// ConnectivityElectionTicks is the shortest election timeout of these runs. It is
	// much longer than a message takes, as it should be.
	ConnectivityElectionTicks = 30
	// ConnectivityTimeouts is how long a command may wait, in upper election timeouts.
	// All graphs with twenty seeds each stay below 2.4.
	ConnectivityTimeouts = 4
	// connectivityWindow is how long a run goes on after the first commit, in upper
	// election timeouts. It exceeds ConnectivityTimeouts, so that a later command can
	// take too long.
	connectivityWindow = 6
	// connectivityPause is the short pause between two commands, in ticks.
	connectivityPause = 10
)

// ConnectivityResult is the outcome of a run.
type ConnectivityResult struct {
	// Result is that of any run; its scenario is the one that was drawn.
	Result
	// Order is the position of the replica at each vertex.
	Order []int
	// Live reports whether the cluster had to make progress: at the end of the run, some
	// replica could still be elected by a majority that it hears and that hears it.
	Live bool
	// FirstTicks is how long the first command after the links changed waited to be
	// committed; zero: it never was. The command was due when the links changed or, with
	// long pauses, one pause later.
	FirstTicks uint64
	// WaitTicks is the longest that a later command waited, up to the end of the
	// run.
	WaitTicks uint64
	// Elections counts the elections won after the links changed, and LaterElections
	// those won after the first command was committed.
	Elections, LaterElections int
}

// Run executes the run. Like the function Run, it does not panic.
func (c *Connectivity) Run() *ConnectivityResult {
	w := &world{options: &Options{Seed: c.Seed, Trace: c.Trace}, result: &Result{Seed: c.Seed}}
	r := &ConnectivityResult{}
	w.guard(func() { c.run(w, r) })
	r.Result = *w.conclude()
	return r
}

func (c *Connectivity) run(w *world, r *ConnectivityResult) {
	w.source = choice.New(c.Seed)
	s := c.scenario(w.source)
	w.options.Scenario, w.options.Source = &s, w.source
	w.build()
	w.clients[0].wakeAt++ // it only provides the commands, and sends no requests
	p := prober{w: w, result: r, out: make([]probe, len(w.hosts)), leader: -1}
	p.pauseNanos = connectivityPause * s.TickNanos
	if d := (plan.Drawer{Source: w.source}); d.Chance("pause/long", 1, 2) {
		p.pauseNanos = d.Between("pause", p.upperNanos()/2, 3*p.upperNanos())
	}
	p.run(c)
}

// Scenario returns the scenario of the run.
func (c *Connectivity) Scenario() Scenario { return c.scenario(choice.New(c.Seed)) }

// scenario draws the timing of the machines and links, without any fault.
func (c *Connectivity) scenario(src *choice.Source) Scenario {
	d := plan.Drawer{Source: src}
	s := Scenario{
		Name:           "connectivity",
		Replicas:       len(c.Graph),
		TickNanos:      10e6,
		ElectionTicks:  ConnectivityElectionTicks,
		HeartbeatTicks: uint32(d.Between("heartbeat", 1, ConnectivityElectionTicks/3)),
		Limits:         LimitScenario(core.DefaultLimits()),
		DriftPPM:       uint32(d.Mostly("drift", 1, 2, 0, 10, 20_000)),
		Traffic: TrafficScenario{
			Clients: 1, RatePerSecond: 1, TimeoutNanos: never / 16, Keys: 1, SessionsMax: 1,
			Operations: []uint32{1},
		},
	}
	timeout := electionNanos(&s)
	s.Links.BaseNanosMin = d.Magnitude("link/base", 50e3, timeout/32)
	s.Links.BaseNanosMax = d.Magnitude("link/spread", s.Links.BaseNanosMin, timeout/16)
	s.Links.JitterNanos = d.Mostly("link/jitter", 2, 3, 0, 10e3, timeout/32)
	s.Disk.BaseNanos = d.Mostly("disk", 7, 8, 0, 20e3, timeout/32)
	return s
}

// prober gives commands to leaders and notes when they are committed.
type prober struct {
	w          *world
	result     *ConnectivityResult
	pauseNanos uint64
	out        []probe // by position: the last command that the leader there was given
	// due is when the current command is first to be given to a leader.
	due uint64
	// changed: the links have changed. Nothing is measured before that.
	changed bool
	leader  int // the last one to commit a command; -1: none yet
}

// probe is a command in a leader's log.
type probe struct {
	id  core.EntryID // zero: none
	due uint64       // identifies the command, as prober.due
}

// run does all phases of a run.
func (p *prober) run(c *Connectivity) {
	w := p.w
	n := len(w.hosts)
	w.startHosts()
	order := make([]int, n)
	for v := range order {
		order[v] = v
	}
	st := w.stream("connectivity/order", 0, 0)
	choice.Shuffle(w.source, st, order)
	if c.Leader >= 0 && !p.lead(c, order) {
		return
	}
	p.result.Order = order

	m := c.Graph.Renamed(order)
	p.partition(m)
	p.changed, p.due = true, w.now
	if p.pauseNanos > connectivityPause*w.scenario.TickNanos {
		p.due += p.pauseNanos
	}
	elections := w.result.LeaderChanges
	bound := ConnectivityTimeouts * p.upperNanos()
	p.tickUntil(p.due+bound, func() bool { return p.result.FirstTicks != 0 })
	if p.result.FirstTicks != 0 {
		before := w.result.LeaderChanges
		p.tickFor(connectivityWindow * p.upperNanos())
		p.result.WaitTicks = max(p.result.WaitTicks, p.waitedTicks())
		p.result.LaterElections = w.result.LeaderChanges - before
	}
	p.result.Elections = w.result.LeaderChanges - elections
	if !w.over() {
		p.judge(m)
	}
}

// judge fails the run if the cluster had to make progress and did not, or took too long.
func (p *prober) judge(m netsim.Matrix) {
	w, r := p.w, p.result
	l := make(check.Links, len(m))
	copy(l, m)
	r.Live = !check.MayStall(w.checker.Standings(), l)
	const most = ConnectivityTimeouts * 2 * ConnectivityElectionTicks
	switch {
	case r.FirstTicks == 0 && r.Live:
		w.fail(Liveness, PropertyPartialConnectivity, fmt.Sprintf("links %v: nothing was committed within %d ticks", m, most))
	case r.FirstTicks == 0 && m.Class() == netsim.GraphMajority:
		w.fail(Liveness, PropertyPartialConnectivity, fmt.Sprintf("links %v: a majority hear each other, but none of them can be elected", m))
	case r.FirstTicks > most || r.WaitTicks > most:
		w.fail(Liveness, PropertyPartialConnectivity, fmt.Sprintf(
			"links %v: the first command waited %d ticks and the slowest later one %d; the bound is %d", m, r.FirstTicks, r.WaitTicks, most))
	}
}

// upperNanos is the upper election timeout.
func (p *prober) upperNanos() uint64 { return 2 * electionNanos(p.w.scenario) }

// lead waits for a leader that commits, puts it at vertex c.Leader, and cuts off the
// replicas of c.Behind for a while. It reports false if the run is over.
func (p *prober) lead(c *Connectivity, order []int) bool {
	w := p.w
	st := w.stream("connectivity/before", 0, 0)
	upper := p.upperNanos()
	p.tickUntil(w.now+ConnectivityTimeouts*upper, func() bool { return p.leader >= 0 })
	if p.leader < 0 {
		if !w.over() {
			w.fail(Liveness, PropertyPartialConnectivity, "no leader committed anything while all links were open")
		}
		return false
	}
	for v := range order {
		if order[v] == p.leader {
			order[v], order[c.Leader] = order[c.Leader], order[v]
			break
		}
	}
	p.tickFor(w.source.ChooseRange(st, 0, upper))
	if c.Behind != 0 {
		side := uint64(0)
		for v, i := range order {
			side |= c.Behind >> v & 1 << i
		}
		p.partition(netsim.TwoSides(len(order), side))
		p.due = w.now // something has to be committed that they miss
		p.tickFor(w.source.ChooseRange(st, upper/2, upper))
	}
	return !w.over()
}

// partition cuts the links that m does not have.
func (p *prober) partition(m netsim.Matrix) {
	p.w.network.Partition(m)
	p.w.fault(FaultMatrix)
	rows := uint64(0)
	for i, row := range m {
		rows |= row << (8 * i)
	}
	p.w.emitFault(-1, uint64(FaultMatrix), 0, rows, 0, false, show.Links(m)+" for good")
}

func (p *prober) tickFor(nanos uint64) { p.tickUntil(p.w.now+nanos, func() bool { return false }) }

// tickUntil lets time pass, tick by tick, up to a deadline or until done returns true.
func (p *prober) tickUntil(deadline uint64, done func() bool) {
	w := p.w
	for w.now < deadline && !w.over() && !done() {
		w.runUntil(min(w.now+w.scenario.TickNanos, deadline))
		for i := range w.hosts {
			if w.over() {
				return
			}
			p.visit(i)
		}
	}
}

// visit checks whether replica i has committed the command that it was given, and gives
// it the current one if it leads.
func (p *prober) visit(i int) {
	h, o := &p.w.hosts[i], &p.out[i]
	st := h.replica.Core().Status()
	switch {
	case st.Role != core.RoleLeader:
		*o = probe{}
	case o.id.Term == st.Term && o.due == p.due:
		if st.Commit >= o.id.Index {
			p.committed(i)
		}
	case p.w.now >= p.due:
		p.give(h)
	}
}

// give proposes a command to a leader.
func (p *prober) give(h *host) {
	w := p.w
	slot := w.requests.take()
	q := &w.requests.slots[slot]
	q.host, q.incarnation, q.out = uint8(h.index), h.incarnation, true
	q.bytes = p.w.clients[0].next(true).Bytes
	q.op = w.history.Call(0, w.now, q.bytes)
	h.monitor.commandArrived()
	h.one[0] = core.Proposal{Tag: w.requests.tag(slot), Data: q.bytes}
	before := h.replica.Core().Status().Last.Index
	h.propose(h.one[:])
	if st := h.replica.Core().Status(); st.Last.Index > before {
		p.out[h.index] = probe{core.EntryID{Term: st.Term, Index: st.Last.Index}, p.due}
	}
	h.drain()
	w.touched(h.index)
}

// committed records that replica i has committed the current command.
func (p *prober) committed(i int) {
	p.leader = i
	if r := p.result; !p.changed {
	} else if ticks := p.waitedTicks(); r.FirstTicks == 0 {
		r.FirstTicks = max(ticks, 1)
	} else {
		r.WaitTicks = max(r.WaitTicks, ticks)
	}
	p.due = p.w.now + p.pauseNanos
}

// waitedTicks returns how long the current command has waited.
func (p *prober) waitedTicks() uint64 {
	tick := p.w.scenario.TickNanos
	return (p.w.now - min(p.due, p.w.now) + tick - 1) / tick
}

// ConnectivityCase is a named graph: a situation that real clusters have met.
type ConnectivityCase struct {
	Name  string
	About string
	Graph netsim.Matrix
	// Leader is the vertex that led before the links changed. The vertices in Behind, as
	// bits, lack some of what was committed by then.
	Leader int
	Behind uint64
	// Live reports whether the cluster has to make progress.
	Live bool
}

// ConnectivityCases returns the three cases of the OmniPaxos paper (EuroSys 2023), the
// outage of Cloudflare's etcd in November 2020 and variants of it, and leaders that have
// lost one direction of their links.
func ConnectivityCases() []ConnectivityCase {
	const three, five = 3, 5
	// without is the complete graph except for some links.
	without := func(n int, pairs ...[2]int) netsim.Matrix {
		m := netsim.All(n)
		for _, p := range pairs {
			m[p[0]] &^= 1 << p[1]
		}
		return m
	}
	star := netsim.Star(five, 0)
	apart := netsim.Star(five, 0)
	apart[0] &^= 1 << 2
	apart[2] = 1 << 2
	partly := netsim.TwoSides(five, 1<<0)
	partly[0] |= 1 << 1
	partly[1] |= 1 << 0
	chain := func(n int) netsim.Matrix {
		order := make([]netsim.End, n)
		for i := range order {
			order[i] = netsim.End(i)
		}
		return netsim.Chain(n, order)
	}
	return []ConnectivityCase{
		{"quorum-loss", "all hear one replica only, which does not lead", star, 1, 0, true},
		{"constrained-election", "the leader is cut off, the others hear one replica only", apart, 2, 0, true},
		{"constrained-election-behind", "the same, and that one lacks what is committed", apart, 2, 1 << 0, false},
		{"chained", "three in a chain, the leader at one end", chain(three), 0, 0, true},
		{"chained-five", "five in a chain, the leader at one end", chain(five), 0, 0, true},
		{"switch", "one of three and the leader do not hear each other", without(three, [2]int{0, 1}, [2]int{1, 0}), 0, 0, true},
		{"switch-unheard", "one of three hears the leader, which does not hear it", without(three, [2]int{1, 0}), 0, 0, true},
		{"switch-deaf", "one of three does not hear the leader, which hears it", without(three, [2]int{0, 1}), 0, 0, true},
		{"switch-five", "one of five and the leader do not hear each other", without(five, [2]int{0, 1}, [2]int{1, 0}), 0, 0, true},
		{"leader-partly", "the leader is left with one follower, which has all others", partly, 0, 0, true},
		{"leader-mute", "the leader hears everyone, and nobody hears it",
			without(five, [2]int{0, 1}, [2]int{0, 2}, [2]int{0, 3}, [2]int{0, 4}), 0, 0, true},
		{"leader-deaf", "everyone hears the leader, which hears nobody",
			without(five, [2]int{1, 0}, [2]int{2, 0}, [2]int{3, 0}, [2]int{4, 0}), 0, 0, true},
	}
}
