package sim

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Tiny runs pass, inject each of their faults, and get deep into the protocol.
func TestTinyRuns(t *testing.T) {
	var sum Tally
	for seed := range testsize.Scale[uint64](100, 300, 5000) {
		r := Run(&Options{Seed: seed, Focus: "tiny"})
		if r.Failure != nil {
			t.Fatalf("seed %d: %+v", seed, *r.Failure)
		}
		if err := r.Scenario.Check(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for i, n := range r.Faults {
			sum.Faults[i] += n
		}
		for i, n := range r.Marks {
			sum.Marks[i] += n
		}
	}

	for _, kind := range scenario.TinyFaults {
		if sum.Faults[kind] == 0 {
			t.Errorf("no run has the fault %v", kind)
		}
	}
	for _, name := range []string{"leader-elected", "tail-truncated", "snapshot-installed", "joint-entered"} {
		if mark, ok := check.MarkNamed(name); !ok || sum.Marks[mark] == 0 {
			t.Errorf("no run reaches %s", name)
		}
	}
}

// A tiny run is the same if it is traced, replayed from its tape, or given as a scenario with decisions.
func TestTinyRunReplays(t *testing.T) {
	for seed := range uint64(10) {
		r := Run(&Options{Focus: "tiny", Source: choice.NewRecording(seed)})
		directed, events := r.Directed(), uint64(0)
		for name, o := range map[string]*Options{
			"traced":   {Seed: seed, Focus: "tiny", Trace: func(*TraceEvent) { events++ }},
			"replayed": {Focus: "tiny", Source: choice.Replay(r.Tape)},
			"directed": {Scenario: &directed},
		} {
			if again := Run(o); again.TraceHash != r.TraceHash || again.Tally != r.Tally || again.Drift != nil {
				t.Errorf("seed %d, %s: it is another run; drift: %v", seed, name, again.Drift)
			}
		}
		if events < r.Steps {
			t.Errorf("seed %d: %d events in %d steps", seed, events, r.Steps)
		}
	}
}

// The shrinker relies on a run without decisions having no fault.
func TestBenignTinyRun(t *testing.T) {
	s := Run(&Options{Seed: 1, Focus: "tiny", Until: 1}).Scenario
	s.Priorities = nil
	r := Run(&Options{Scenario: &s, Source: choice.Replay(&choice.Tape{})})
	if r.Failure != nil || r.Faults != (Tally{}).Faults || r.LeaderChanges != 1 {
		t.Errorf("failure %v, faults %v, %d elections", r.Failure, r.Faults, r.LeaderChanges)
	}
}

func TestTinyRunStops(t *testing.T) {
	if r := Run(&Options{Seed: 1, Focus: "tiny", Until: 50}); r.Steps != 49 || r.Verdict != Passed {
		t.Errorf("Until: %d steps, %v", r.Steps, r.Verdict)
	}
	if r := Run(&Options{Seed: 1, Focus: "tiny", Stop: func() bool { return true }}); !r.Abandoned {
		t.Error("Stop does not end the run")
	}
}

// A tiny run refuses what it would otherwise ignore, and so seem to have tested.
func TestTinyRunRefuses(t *testing.T) {
	large := Plain()
	large.Tiny, large.Spares = true, 5
	scheduled := Plain()
	scheduled.Tiny, scheduled.Schedule = true, []Step{{Do: "connect"}}

	for says, o := range map[string]*Options{
		"it cannot test yours":   {Focus: "tiny", Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return next }},
		"takes no other feature": {Focus: "tiny,-power"},
		"replicas plus spares":   {Scenario: &large},
		"neither a schedule":     {Scenario: &scheduled},
	} {
		if r := Run(o); r.Verdict != Misuse || !strings.Contains(r.Failure.Detail, says) {
			t.Errorf("%v, %+v; want %q", r.Verdict, r.Failure, says)
		}
	}
}

func BenchmarkTinyRun(b *testing.B) {
	var seed, steps uint64
	for b.Loop() {
		seed++
		steps += Run(&Options{Seed: seed, Focus: "tiny"}).Steps
	}
	b.ReportMetric(float64(steps)/b.Elapsed().Seconds(), "steps/s")
}
