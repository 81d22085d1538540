package sim

import (
	"cmp"
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/trial"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// world is one simulated cluster with its clients, its network, its disks and its faults,
// on one thread. Everything happens in events, one after another; the time is that of the
// current event.
type world struct {
	options   *Options
	scenario  *Scenario
	source    *choice.Source
	workload  Workload
	inspector workloadInspector
	// sessions and revisions are the workload, if it has them, or nil.
	sessions  Sessions
	revisions Revisions
	model     linearizability.Model

	now   uint64 // virtual time, nanoseconds
	steps uint64
	queue queue

	hosts      []host
	installed  int // how many of the hosts, from the first on, exist or have existed
	network    *netsim.Network
	packets    packets
	frames     trial.Connection
	framesFrom int
	states     map[core.EntryID][]byte // with Scenario.StateElsewhere
	message    core.Message            // being delivered
	decoder    wire.Decoder
	clients    []client
	requests   requests
	memory     arena  // of commands
	front      []byte // of huge snapshots
	ledger     ledger
	logTime    logTime
	// ownCommands are what leaders may propose by themselves when a state machine is due.
	ownCommands map[string]bool
	origins     []origin // by operation
	restored    []restored
	applied     []appliedCommand // in their order
	repeats     int              // of them, how many were repeats
	history     linearizability.History
	nemesis     nemesis
	mishap      mishap
	loss        loss
	operator    operator
	settings    settings
	drilled     drilled
	spending    spending
	directed    directed
	trials      trials
	checker     *check.Checker

	invariants invariants

	phase          phase
	faultsCutShort bool        // Options.MaxDecisions were taken, so the faults end early
	timeoutNanos   uint64      // of clients, in this phase
	saveNanos      uint64      // of saving a snapshot, in this phase
	restoreNanos   uint64      // of restoring one
	probeAnswered  bool        // a probe was answered
	links          check.Links // that are open once all is healed
	recovery       check.Recovery
	steady         steadyLeader
	livelock       livelock

	verdict Verdict
	failure *Failure
	result  *Result

	hash  uint64
	sink  func(*TraceEvent)
	heard TraceEvent   // what sink is being told
	shown core.Message // the message in it, if it had to be decoded again
	story story
}

// phase is how far a run has come.
type phase uint8

const (
	phaseFaults phase = iota
	phaseHealed
	phaseEnd
)

func (p phase) String() string { return [...]string{"faults", "healed", "end"}[p] }

// step takes the next event and reports whether there was one. An event goes to one
// replica, or to the world outside the replicas.
func (w *world) step() bool {
	var e event
	if !w.queue.pop(&e) {
		return false
	}
	w.now = e.at
	w.steps++
	if w.livelock.count(w.now) > eventsPerSecondMax {
		w.fail(Liveness, PropertyLivelock, "more than 1,000,000 events within a simulated second")
	}
	if e.kind >= eventWake {
		w.dispatch(&e)
	} else {
		h := &w.hosts[e.who]
		if !h.admit(&e) {
			return true
		}
		h.tickOwed()
		h.dispatch(&e)
		h.drain()
		if w.scenario.Sleepy {
			h.sleep()
		}
		w.touched(h.index)
	}
	if w.nemesis.pending || w.operator.pending {
		w.fireTriggers()
	}
	if w.invariants.stirred {
		w.checkInvariants(false)
	}
	return true
}

// dispatch passes on an event that is not a replica's.
func (w *world) dispatch(e *event) {
	switch e.kind {
	case eventWake:
		if c := &w.clients[e.who]; e.arg == c.wakeAt {
			c.awake()
		}
	case eventReply:
		w.clients[e.who].receive(e.arg)
	case eventCut:
		w.clients[e.who].heardCut(e.arg)
	case eventSweep:
		w.sweep()
	case eventMove:
		w.nemesis.move()
	case eventEnd:
		w.nemesis.end(e.arg)
	case eventStart:
		w.restart(int(e.who), e.arg)
	case eventOperate:
		w.operator.move()
	case eventShutDown:
		w.operator.shutDown(int(e.who), e.arg)
	case eventRetire:
		w.operator.retire(int(e.who))
	case eventDirect:
		w.directed.step(int(e.arg))
	case eventDirectEnd:
		w.directed.end(int(e.arg))
	case eventMishap:
		w.mishap.move()
	case eventSettings:
		w.settings.move()
	case eventLoss:
		w.loss.move()
	}
}

// runUntil takes all events before the time until.
func (w *world) runUntil(until uint64) {
	for w.failure == nil && !w.stopped() && !w.faultsCutShort && w.queue.before(until) {
		w.step()
	}
	if w.failure == nil && !w.stopped() && !w.faultsCutShort {
		w.now = until
	}
}

// stopped reports whether the run has reached Options.Until.
func (w *world) stopped() bool {
	return w.options.Until != 0 && w.steps+1 >= w.options.Until
}

// fail records a violation. Only the first one counts: later ones may be mere
// consequences.
func (w *world) fail(v Verdict, p check.Property, detail string) {
	w.failAt(v, -1, p, detail)
}

// failAt is fail with the replica concerned.
func (w *world) failAt(v Verdict, replica int, p check.Property, detail string) {
	if w.failure != nil {
		return
	}
	w.verdict = v
	w.failure = &Failure{
		Property: p.Name,
		Meaning:  p.Meaning,
		Detail:   detail,
		Step:     w.steps,
		At:       w.now,
		Replica:  replica,
	}
	if replica >= 0 && replica < len(w.hosts) {
		w.failure.Tick = w.hosts[replica].clock.delivered
	}
	w.failure.From, w.failure.To = w.now, w.now
	w.emitWith(TraceFailure, replica, uint64(v), 0, 0, 0, func() string { return p.Name + ": " + detail })
}

// touched has the checker look at a replica that an event, or something else, may have
// changed.
func (w *world) touched(i int) {
	if w.failure == nil {
		w.checker.AfterEvent(i)
	}
}

// machines returns the replicas that exist, as bits by position: from when they are
// installed until they are taken away.
func (w *world) machines() uint64 {
	set := uint64(0)
	for i := range w.installed {
		if !w.hosts[i].retired {
			set |= 1 << i
		}
	}
	return set
}

// electorate returns the voters among the machines, as the leader sees them; without a
// leader, all machines.
func (w *world) electorate() uint64 {
	set := w.machines()
	if l := w.leader(); l >= 0 {
		voters := uint64(0)
		c := w.hosts[l].replica.Core().Configuration()
		for _, id := range c.Voters {
			voters |= 1 << (id - 1)
		}
		if set&voters != 0 {
			set &= voters
		}
	}
	return set
}

// leader returns the replica that leads in the highest term, or -1.
func (w *world) leader() int {
	best, term := -1, core.Term(0)
	for i := range w.hosts {
		if r := &w.hosts[i].role; w.hosts[i].replica != nil && r.role == core.RoleLeader && r.term >= term {
			best, term = i, r.term
		}
	}
	return best
}

// nth returns the member of a set that has k others before it.
func nth(set uint64, k int) int {
	for range k {
		set &= set - 1
	}
	return bits.TrailingZeros64(set)
}

func (w *world) founding() core.Configuration {
	c := core.Configuration{}
	for i := range w.scenario.Replicas {
		id := core.ReplicaID(i + 1)
		c.Voters = append(c.Voters, id)
		m := core.Member{ID: id, Address: w.foundingAddress(id)}
		if i < len(w.scenario.Priorities) {
			m.Priority = w.scenario.Priorities[i]
		}
		if m != (core.Member{ID: id}) {
			c.Members = append(c.Members, m)
		}
	}
	return c
}

func (w *world) mark(m check.Mark) { w.result.Marks[m]++ }

// fault counts a fault that had an effect.
func (w *world) fault(k FaultKind) { w.result.Faults[k]++ }

// stream returns the stream of decisions with that name.
func (w *world) stream(name string, a, b int) choice.Stream {
	return w.source.Stream(name, uint64(a), uint64(b))
}

// livelock checks that time goes on: a cluster that does more and more at one instant, or
// within one second, is stuck, however busy it looks.
type livelock struct {
	second uint64
	events uint64
}

// eventsPerSecondMax is far above what any scenario needs, and far below what
// would make a run hang.
const eventsPerSecondMax = 1_000_000

// count counts an event, and returns how many there were in this second.
func (l *livelock) count(now uint64) uint64 {
	if now >= l.second {
		l.second, l.events = now+1e9, 0
	}
	l.events++
	return l.events
}

// checkerWorld is the world as the checker sees it.
type checkerWorld struct{ w *world }

func (v checkerWorld) Fail(i int, p check.Property, detail string) {
	if p == check.PropertySameState && i >= 0 {
		m, index := &v.w.hosts[i].machine, v.w.hosts[i].machine.applied.Index
		if m.task != nil { // it has just applied an entry
			detail += ". " + v.w.beginningText(m.restored)
			index = m.task.Entries[m.at-1].Index
		}
		detail += v.w.differenceText(&v.w.hosts[i], index)
	}
	v.w.failAt(Safety, i, p, detail)
}

func (v checkerWorld) Mark(m check.Mark) { v.w.mark(m) }

func (v checkerWorld) Founding() core.Configuration { return v.w.founding() }

func (v checkerWorld) Size() int { return len(v.w.hosts) }

func (v checkerWorld) ElectionTicks() (least, most uint32) {
	most = v.w.scenario.ElectionTicks
	return cmp.Or(v.w.scenario.Settings.ElectionTicks, most), most
}

func (v checkerWorld) HeartbeatTicks() uint32 {
	s := v.w.scenario
	return min(s.HeartbeatTicks, cmp.Or(s.Settings.HeartbeatTicks, s.HeartbeatTicks))
}

func (v checkerWorld) LeaseDrift() (ppm uint32, ok bool) {
	w, s := v.w, v.w.scenario
	// A lease looks back as far as an election timeout. Once the faults have ended for longer, clocks go as they should.
	right := s.Faults&scenario.ClockFaults == 0 || w.phase == phaseHealed && w.now > w.recovery.HealedAt+2*electionNanos(s)
	return cmp.Or(s.LeaseDriftPPM, plan.TrueDriftPPM(s.DriftPPM)), right && len(s.Rates) == 0
}

func (v checkerWorld) LeaseTicks(i int) uint32 {
	h := &v.w.hosts[i].configured
	return min(h.told.election, h.agreed.election)
}

func (v checkerWorld) Ticks(i int) uint64 { return v.w.hosts[i].clock.delivered }

func (v checkerWorld) Core(i int) check.Core { return v.w.hosts[i].replica.Core() }

func (v checkerWorld) Disk(i int) check.Disk { return v.w.hosts[i].disk.memory }

func (v checkerWorld) State(i int) uint64 { return v.w.hosts[i].machine.machine.Digest() }

func (v checkerWorld) Revision(i int) (n uint64, ok bool) {
	if v.w.revisions == nil {
		return 0, false
	}
	return v.w.revisions.Revision(v.w.hosts[i].machine.machine), true
}

func (v checkerWorld) Repeated(i int) bool {
	return v.w.sessions != nil && v.w.sessions.Repeated(v.w.hosts[i].machine.machine)
}

func (v checkerWorld) SnapshotBytes() uint64 { return v.w.scenario.SnapshotBytes }

func (v checkerWorld) Installed(i int) bool { return v.w.machines()>>i&1 != 0 }
