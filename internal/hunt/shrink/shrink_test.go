package shrink

import (
	"cmp"
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/faulty"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// failing returns the first drawn run in which the counter fails.
func failing(t *testing.T) *sim.Result {
	for seed := uint64(5); seed < 100; seed++ { // some earlier seeds fail too, but need the full budget to shrink
		r := sim.Run(&sim.Options{Seed: seed, Workload: faulty.Counter, Source: choice.NewRecording(seed)})
		if r.Failure != nil {
			return r
		}
	}
	t.Fatal("no seed fails")
	return nil
}

// A run with thousands of decisions shrinks to a few and fails in the same way, with any number of workers.
func TestFewDecisionsAreLeft(t *testing.T) {
	testsize.Slow(t)
	big := failing(t)
	o := Options{Run: sim.Options{Seed: big.Seed, Workload: faulty.Counter}, Runs: testsize.Pick(400, 800), Workers: 1}
	small := Run(t.Context(), big, o)
	if small.Failure.Property != big.Failure.Property {
		t.Errorf("it violates %s, not %s", small.Failure.Property, big.Failure.Property)
	}
	t.Logf("%d of %d decisions, %d of %d steps", small.Tape.Faults(), big.Tape.Faults(), small.Steps, big.Steps)
	if n := small.Tape.Faults(); n > 25 || small.Steps > big.Steps {
		t.Errorf("%d of %d decisions are left, and %d of %d steps", n, big.Tape.Faults(), small.Steps, big.Steps)
	}
	if again := sim.Run(o.Again(small)); again.TraceHash != small.TraceHash {
		t.Error("it can't be repeated")
	}
	o.Workers = 3
	if other := Run(t.Context(), big, o); other.TraceHash != small.TraceHash {
		t.Error("with more workers, another run comes out")
	}
}

// exact is the counter with an invariant that fails at the end of a run in which each step came at the same moment as in the first run.
type exact struct {
	sim.Workload
	first *uint64
}

func (e exact) Invariants() []sim.Invariant {
	var moments uint64
	return []sim.Invariant{{Name: "Other Moments", Check: func(v *sim.View) error {
		moments = digest.Word(moments, v.Nanos)
		if !v.End {
			return nil
		}
		*e.first = cmp.Or(*e.first, moments)
		if moments == *e.first {
			return errors.New("the same")
		}
		return nil
	}}}
}

// If a failure depends on the timing of everything, the shrinker does not spend its attempts on single decisions. It
// keeps them for simpler scenarios.
func TestFragileRunLeavesAttempts(t *testing.T) {
	testsize.Slow(t)
	scenario, first := sim.Plain(), new(uint64)
	scenario.FaultNanos, scenario.SnapshotBytes = 3e9, 1<<30 // the counter has a bug in its snapshots
	o := Options{Run: sim.Options{Scenario: &scenario, Workload: func() sim.Workload { return exact{faulty.Counter(), first} }}, Runs: 300}
	run := o.Run
	run.Source = choice.NewRecording(1)
	s := &shrinker{Options: o, ctx: t.Context(), best: sim.Run(&run), runStepsMax: stepsMax}
	s.leaveOut(nil)
	if s.best.Failure == nil || s.size() <= fragile || s.attempts == o.Runs {
		t.Errorf("%v with %d decisions, after %d of %d attempts", s.best.Verdict, s.size(), s.attempts, o.Runs)
	}
}

// A panic at another place is another failure, and the same one may have other values.
func TestPanicsDiffer(t *testing.T) {
	panicked := func(detail string) *sim.Result {
		return &sim.Result{Verdict: sim.Panic, Failure: &sim.Failure{Property: "no panic", Detail: detail}}
	}
	failed := panicked("index 3\na.go:7\nb.go:1")
	if !Same(failed, panicked("index 4\na.go:7\nc.go:1")) || Same(failed, panicked("index 3\na.go:8\nb.go:1")) || Same(failed, panicked("")) {
		t.Error("panics are told apart by something else than where they happen")
	}
}

// Scenario changes never undo each other until the attempts run out, in any order.
func TestScenarioComesToRest(t *testing.T) {
	scenario := plain()
	o := Options{Run: sim.Options{Scenario: &scenario, Workload: func() sim.Workload { panic("every run fails") }}, Runs: 300}
	first := o.Run
	first.Source = choice.NewRecording(1)
	failed := sim.Run(&first)
	for round := range uint64(10) {
		s := &shrinker{Options: o, ctx: t.Context(), best: failed, round: round, chances: chances, runStepsMax: stepsMax}
		s.shrinkScenario()
		if s.attempts == 0 || s.attempts == o.Runs {
			t.Errorf("round %d takes %d of %d attempts", round, s.attempts, o.Runs)
		}
	}
}

// A scenario in which correct code fails would look like the same failure, but no fix could make it pass.
func TestNoScenarioInWhichCorrectCodeFails(t *testing.T) {
	old := scenario.Bench()
	old.ElectionTicks, old.SlowDisk = 40, scenario.SlowDiskScenario{Replica: 1, SyncNanos: 1e9}
	hasty, restless, plainer := old, old, plain()
	hasty.ElectionTicks, restless.Nemesis.EveryNanos = 10, 0
	if fair(&old, &hasty) || fair(&old, &restless) || !fair(&old, &plainer) {
		t.Errorf("fair: short timeouts %v, no pause %v, plain %v", fair(&old, &hasty), fair(&old, &restless), fair(&old, &plainer))
	}
}

// The faults of a fuzzer's run end after so many decisions, of which some have drawn the scenario.
func TestGivenScenarioEndsAsTheDrawnOne(t *testing.T) {
	for seed := range uint64(5) {
		drawn := sim.Run(&sim.Options{Source: choice.NewRecording(seed), MaxDecisions: 500})
		o := Options{Run: sim.Options{MaxDecisions: DecisionsLeft(500, drawn.Tape)}}
		if given := sim.Run(o.Again(drawn)); given.Steps != drawn.Steps {
			t.Errorf("seed %d: %d steps, not %d", seed, given.Steps, drawn.Steps)
		}
	}
}

// impatient is the counter with an invariant that fails once a second leader is elected. Such runs are short, and grow
// when their decisions become benign, because clients then retry after the shortest backoff.
type impatient struct{ sim.Workload }

func (impatient) Invariants() []sim.Invariant {
	return []sim.Invariant{{Name: "One Term", Check: func(v *sim.View) error {
		for _, r := range v.Replicas {
			if r.Term > 1 {
				return errors.New("a second term has begun")
			}
		}
		return nil
	}}}
}

func TestShrunkRunIsNeverLonger(t *testing.T) {
	const shortSteps = 1000
	workload := func() sim.Workload { return impatient{faulty.Counter()} }
	shrunk := 0
	for seed := uint64(1); shrunk < testsize.Scale(1, 4, 20); seed++ {
		failed := sim.Run(&sim.Options{Seed: seed, Workload: workload, Source: choice.NewRecording(seed), Until: shortSteps})
		if failed.Failure == nil {
			continue
		}

		shrunk++
		small := Run(t.Context(), failed, Options{Run: sim.Options{Seed: seed, Workload: workload}, Runs: 150, Workers: 1})
		if small.Steps > failed.Steps || small.Tape.Faults() >= failed.Tape.Faults() {
			t.Errorf("seed %d: %d steps and %d decisions shrink to %d and %d", seed, failed.Steps, failed.Tape.Faults(),
				small.Steps, small.Tape.Faults())
		}
	}
}

// Retries that a failure does not need are removed, although they take no decision.
func TestClientsBecomeQuiet(t *testing.T) {
	scenario := plain()
	scenario.Traffic.RetriesMax = 1000
	scenario.Schedule = []sim.Step{{AtNanos: 500e6, Do: "crash", Replicas: []string{"leader"}}}
	o := Options{Run: sim.Options{Scenario: &scenario, Workload: func() sim.Workload { return impatient{faulty.Counter()} }}, Runs: 100}
	run := o.Run
	run.Source = choice.NewRecording(1)
	failed := sim.Run(&run)

	s := &shrinker{Options: o, ctx: t.Context(), best: failed, runStepsMax: failed.Steps}
	s.quietClients()
	attempts := 0
	again := o.Again(s.best)
	again.Trace = func(e *sim.TraceEvent) {
		if e.Kind == sim.TraceAttempt {
			attempts++
		}
	}
	if r := sim.Run(again); !Same(failed, r) || attempts > 1 {
		t.Errorf("%v after %d requests, want the failure after one", r.Verdict, attempts)
	}
}
