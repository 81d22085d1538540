package sim

import (
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/kvload"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
)

// Options say what to run.
type Options struct {
	Seed uint64
	// Focus names features that must be on, as ParseFocus reads them; empty: any may be.
	Focus string
	// Scenario, if not nil, is run instead of a drawn one.
	Scenario *Scenario
	// Source makes the decisions; nil: they follow from the seed, and are not recorded.
	Source *Source
	// Workload returns the state machine and what clients do with it; nil: the store kv.
	Workload func() Workload
	// Engine returns a new engine for the store of one process of a replica; nil: in memory. It does not count with a Workload.
	Engine func() kv.Engine
	// Disk returns an empty disk for a replica, as replica.NewMemory does for a cluster
	// with these founding members; nil: the simulator's own disks.
	Disk func(founding core.Configuration) Disk
	// Host puts a part of your own replica.Host in front of the simulator's, for each process
	// of a replica; nil: none. See Layer.
	Host func(id core.ReplicaID, next replica.Host) replica.Host
	// Trace, if not nil, receives everything that happens. The event is valid only during
	// the call.
	Trace func(*TraceEvent)
	// Until stops the run before this step; zero: the whole run.
	Until uint64
	// ChecksOff turns the checks off, to measure what they cost.
	ChecksOff bool
	// ClientsOnly judges a run only by what the clients saw: replicas and messages are
	// not checked, and the run ends with the faults.
	ClientsOnly bool
	// KeepHistory fills in Result.History even if the run passed.
	KeepHistory bool
	// MaxNanos and MaxDecisions, unless zero, end the faults early: after so
	// much virtual time, and soon after so many decisions.
	MaxNanos, MaxDecisions uint64

	searchSteps uint64 // of the second judge; zero: linearizability.WholeStepsMax
}

// Verdict is how a run ended.
type Verdict uint8

const (
	Passed          Verdict = iota
	Safety                  // something happened that never may
	Linearizability         // clients saw what one copy could not have shown them
	Liveness                // a healed cluster did not recover in time
	Panic                   // the program failed
	Unknown                 // the check of the history gave up, which it never does if it has points
	Misuse                  // the run could not be done as asked, which says nothing about the cluster
)

var verdictNames = [...]string{"passed", "safety", "linearizability", "liveness", "panic", "unknown", "misuse"}

func (v Verdict) String() string {
	if int(v) < len(verdictNames) {
		return verdictNames[v]
	}
	return "invalid"
}

// ExitCode returns the exit code of a process that did only this run.
func (v Verdict) ExitCode() int {
	return [...]int{Passed: 0, Safety: 1, Linearizability: 1, Liveness: 3, Panic: 4, Unknown: 6, Misuse: 2}[v]
}

// Failure is the first thing that went wrong.
type Failure struct {
	Property string // what was violated
	Meaning  string // what the property demands, in a sentence; empty for an invariant of the workload
	Detail   string // what happened instead
	Step     uint64
	At       uint64 // virtual time, nanoseconds
	Tick     uint64 // by the clock of the replica
	Replica  int    // position, from 0; -1: none in particular
	// From and To are the span of virtual time in which it went wrong. It ends at At,
	// unless the failure was found later, as in a history of clients.
	From, To uint64
}

// Result is the outcome of a run.
type Result struct {
	Seed     uint64
	Scenario Scenario
	Verdict  Verdict
	Failure  *Failure // nil if it passed

	TraceHash uint64
	Tally

	History *linearizability.History // if it failed, or was asked for
	Model   linearizability.Model
	Tape    *Tape // if the source recorded
	Drift   *Drift
	// Unasked is how many of Scenario.Decisions the run has not come to.
	Unasked int
	// Story lists, if the run failed, the faults, restarts and elections up to the
	// failure, and some that followed, one line each.
	Story []string
}

// Tally holds the counts of a run.
type Tally struct {
	Steps          uint64 // events taken
	Deliveries     uint64 // messages and client packets handed to their receivers
	SimulatedNanos uint64

	Marks              check.Marks
	Faults             [FaultCount]uint64 // by kind; those of packets count packets
	LeaderChanges      int                // the first election included
	SnapshotsInstalled int
	UnsyncedLost       int // power scenario.DiskLossFaults that took something

	Operations   int
	Acknowledged int
	UnknownOps   int
	// SearchCut reports whether the search for any valid order of a small history was
	// given up (see judge).
	SearchCut bool

	// RecoveryTicks is how long the healed cluster took to recover, and
	// RecoveryBoundTicks how long it was allowed to take; zero if the run did not get
	// that far.
	RecoveryTicks      uint64
	RecoveryBoundTicks uint64
}

// Run runs one simulation. It does not panic: a panic inside becomes the verdict Panic.
// Options that cannot be run give the verdict Misuse, and the failure says which option
// is wrong, and how.
func Run(o *Options) *Result {
	w := &world{options: o, result: &Result{Seed: o.Seed}}
	w.guard(func() {
		if err := o.Check(); err != nil {
			w.misuse(PropertyOptions, err.Error())
			return
		}
		if w.build(); w.failure == nil {
			w.run()
		}
	})
	return w.conclude()
}

// guard does a run, and turns a panic inside into its verdict, so that one seed cannot
// end the process and with it the other seeds.
func (w *world) guard(run func()) {
	defer func() {
		if p := recover(); p != nil {
			w.failure, w.sink = nil, nil // it may be the listener that panicked
			w.failAt(Panic, w.working(), PropertyNoPanic, show.Panic(p, debug.Stack()))
		}
	}()
	run()
}

// Check returns an error if the options cannot be run: the focus has an unknown feature
// or comes with a scenario, or the scenario is out of its bounds.
func (o *Options) Check() error {
	if _, err := ParseFocus(o.Focus); err != nil {
		return err
	}
	if o.Scenario == nil {
		return nil
	}
	if o.Focus != "" {
		return fmt.Errorf("focus %q: it says how a scenario is drawn, and one is given", o.Focus)
	}
	if err := o.Scenario.Check(); err != nil {
		return fmt.Errorf("scenario: %w", err)
	}
	return nil
}

// build makes the world of a scenario.
func (w *world) build() {
	o := w.options
	w.source = o.Source
	if w.source == nil {
		w.source = choice.New(o.Seed)
	}
	s := &w.result.Scenario
	if o.Scenario != nil {
		*s = *o.Scenario
	} else {
		focus, _ := ParseFocus(o.Focus) // as Check has seen
		*s = Draw(w.source, focus)
	}
	if s.Decisions != nil {
		tape, _ := plan.Tape(len(s.Decisions), func(i int) plan.Decision { return plan.Decision(s.Decisions[i]) }) // as Check has seen
		w.source, s.Decisions = choice.Replay(tape), nil
	}
	if o.MaxNanos != 0 {
		s.FaultNanos = min(s.FaultNanos, o.MaxNanos)
	}
	w.scenario = s
	w.sink = o.Trace
	w.timeouts = timing{s.ElectionTicks, s.HeartbeatTicks}
	w.timeoutNanos = s.Traffic.TimeoutNanos
	w.saveNanos, w.restoreNanos = s.SaveNanos, s.RestoreNanos
	if o.Workload != nil {
		w.workload, w.inspector = o.Workload(), opaqueWorkload{}
	} else {
		store := kvload.New(&s.Traffic, kvload.Run{Source: w.source, History: &w.history, Marks: &w.result.Marks, Engine: o.Engine})
		w.workload, w.inspector = store, store
	}
	if w.checkWorkload(); w.failure != nil {
		return
	}
	if w.sessions, _ = w.workload.(Sessions); w.sessions != nil {
		w.revisions, _ = w.workload.(Revisions)
	}
	w.newHosts()
	w.newNetwork()
	w.states = map[core.EntryID][]byte{}
	w.ownCommands = map[string]bool{}
	w.wire()
	w.newClients()
}

// newNetwork makes the links, each with its own latency.
func (w *world) newNetwork() {
	s := w.scenario
	l := netsim.Link{
		Jitter: s.Links.JitterNanos, Ordered: s.Links.Ordered,
		BytesPerSecond: s.Links.BytesPerSecond, QueueBytes: s.Links.QueueBytes,
	}
	w.network = netsim.New(w.source, l, len(w.hosts))
	for from := range w.hosts {
		for to := range w.hosts {
			if from != to {
				l.Base = w.source.ChooseRange(w.stream("link/base", from, to), s.Links.BaseNanosMin, s.Links.BaseNanosMax)
				w.network.SetLink(netsim.End(from), netsim.End(to), l)
			}
		}
	}
}

// run does all phases of a run.
func (w *world) run() {
	w.startHosts()
	w.runUntil(w.scenario.FaultNanos)
	if w.over() || w.options.ChecksOff {
		return // only the checker could tell how far the cluster has recovered
	}
	w.faultsCutShort = false
	if !w.options.ClientsOnly {
		w.heal()
		w.monitor.awaitRecovery()
		if !w.over() {
			w.drill()
		}
	}
	if w.over() {
		return
	}
	w.enter(phaseEnd)
	w.monitor.finish()
}

// startHosts begins the first phase: it starts the replicas and everything that disturbs
// them.
func (w *world) startHosts() {
	w.enter(phaseFaults)
	for _, d := range w.faults.beforeStart {
		d.begin()
	}
	for i := range w.installed {
		w.hosts[i].start()
		w.touched(i)
	}
	for _, d := range w.faults.afterStart {
		d.begin()
	}
}

// over reports whether the run ends here: a violation was found, or Options.Until was
// reached.
func (w *world) over() bool { return w.failure != nil || w.stopped() }

func (w *world) enter(p phase) {
	w.phase = p
	w.emit(TracePhase, -1, uint64(p), 0, 0, 0)
}

// describe returns, as text for people, what a client asked and, unless output is nil,
// what it was answered. The text is the model's if it has one, and that of a user may
// panic.
func (w *world) describe(input, output []byte) (text string) {
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("%.64q", input)
		}
	}()
	if d, ok := w.workload.Model().(linearizability.Describer); ok {
		return strings.TrimSuffix(d.Describe(input, output), " -> ?")
	}
	if text = fmt.Sprintf("%.64q", input); output != nil {
		text += fmt.Sprintf(" -> %.64q", output)
	}
	return text
}

// conclude completes the result.
func (w *world) conclude() *Result {
	r := w.result
	r.Verdict, r.Failure = w.verdict, w.failure
	if w.failure == nil {
		r.Verdict = Passed
	}
	r.Steps = w.steps
	r.SimulatedNanos = w.now
	r.TraceHash = digest.Finish(w.hash)
	if w.failure != nil {
		r.Story = w.timeline.lines(w.failure.To)
	}
	if w.network != nil {
		counts := w.network.Counts()
		for _, f := range packetFaultOf {
			r.Faults[f.kind] = counts[f.counted]
		}
	}
	r.Model = w.model
	if (r.Failure != nil || w.options.KeepHistory) && r.Verdict != Misuse {
		r.History = &w.history
	}
	if w.source != nil {
		r.Tape = w.source.Tape()
		if s := w.options.Scenario; s != nil && s.Decisions != nil {
			r.Unasked = w.source.Unused()
		}
		if d, ok := w.source.Drift(); ok {
			r.Drift = &d
		}
	}
	return r
}

// Directed returns a scenario that makes this run with any seed, unless Options.MaxDecisions has ended its faults. The run must have a Tape.
func (r *Result) Directed() Scenario {
	s := r.Scenario
	s.Decisions = []Decision{}
	for i := range r.Tape.Len() {
		if d := r.Tape.At(i); d.Value != 0 {
			s.Decisions = append(s.Decisions, Decision{
				Stream: d.Stream.Name, For: [2]uint64{d.Stream.A, d.Stream.B},
				Occurrence: d.Occurrence, Value: d.Value, Alternatives: d.Alternatives,
			})
		}
	}
	return s
}

// packetFaultOf maps them to the names under which the network counts them.
var packetFaultOf = [...]struct {
	kind    FaultKind
	counted netsim.Fault
}{
	{FaultLoss, netsim.FaultLoss}, {FaultDuplicate, netsim.FaultDuplicate}, {FaultReorder, netsim.FaultReorder},
	{FaultStraggle, netsim.FaultStraggle}, {FaultCorrupt, netsim.FaultCorrupt},
	{FaultClientCut, netsim.FaultConnCut}, {FaultClientDelay, netsim.FaultConnDelay},
}

// working returns the replica whose state machine is at work, or -1.
func (w *world) working() int {
	for i := range w.hosts {
		if w.hosts[i].machine.task != nil {
			return i
		}
	}
	return -1
}
