package sim

import (
	"encoding/json"
	"regexp"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/kvload"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Runs reach interesting states: leaders change, snapshots are installed, unsynced writes are lost, and clients stay
// busy.
//
// Any change to the simulator makes these seeds another sample, so each limit is one that a sample of this size misses less
// than once in a thousand. The sizes of runs have a long tail, and are judged by their median.
func TestRunsGetSomewhere(t *testing.T) {
	testsize.Slow(t)
	const seeds uint64 = 40
	var leaders, installed, lost, promptly uint64
	var nanos, deliveries []uint64
	for seed := range seeds {
		r := Run(&Options{Seed: seed})
		if r.Verdict != Passed {
			t.Fatalf("seed %d: %v: %+v\n%v", seed, r.Verdict, *r.Failure, &r.Scenario)
		}
		if r.LeaderChanges >= 2 {
			leaders++
		}
		if r.SnapshotsInstalled > 0 {
			installed++
		}
		if r.UnsyncedLost > 0 {
			lost++
		}
		if r.RecoveryTicks > 0 && 3*r.RecoveryTicks <= r.RecoveryBoundTicks {
			promptly++
		}
		nanos = append(nanos, r.SimulatedNanos)
		deliveries = append(deliveries, r.Deliveries)
	}

	slices.Sort(nanos)
	slices.Sort(deliveries)
	for _, c := range []struct {
		what            string
		got, min, usual uint64
	}{
		{"percent of runs with a second leader", 100 * leaders / seeds, 75, 95},
		{"percent of runs that installed a snapshot", 100 * installed / seeds, 30, 57},
		{"percent of runs that lost unsynced writes", 100 * lost / seeds, 10, 35},
		{"percent of runs that recovered in a third of their bound", 100 * promptly / seeds, 85, 98},
		{"simulated seconds of the median run", nanos[seeds/2] / 1e9, 14, 28},
		{"deliveries of the median run", deliveries[seeds/2], 3500, 8000},
	} {
		if c.got < c.min {
			t.Errorf("%s: %d, want at least %d; it is usually about %d", c.what, c.got, c.min, c.usual)
		}
	}
}

// A panic becomes a verdict, with the step, the history and the timeline.
func TestPanicIsAVerdict(t *testing.T) {
	r := Run(&Options{Seed: 1, Trace: func(e *TraceEvent) {
		if e.Step >= 500 {
			panic("tracer fell over")
		}
	}})
	if r.Verdict != Panic || r.Failure == nil || r.Failure.Step < 500 || r.Verdict.ExitCode() != 4 {
		t.Fatalf("%v: %+v", r.Verdict, r.Failure)
	}
	if r.History == nil || len(r.Story) == 0 {
		t.Error("no history, or no story")
	}
}

// Limits on time and decisions end the faults early, and the rest of the run proceeds as usual.
func TestBoundsEndTheFaultsEarly(t *testing.T) {
	s := scenario.Bench()
	r := Run(&Options{Seed: 1, Scenario: &s, MaxNanos: 2e9})
	if r.Verdict != Passed || r.SimulatedNanos > 10e9 || r.RecoveryBoundTicks == 0 {
		t.Errorf("at most 2 s of faults: %v after %d ms, %+v", r.Verdict, r.SimulatedNanos/1e6, r.Failure)
	}
	source := choice.New(1)
	r = Run(&Options{Seed: 1, Scenario: &s, Source: source, MaxDecisions: 2000})
	if r.Verdict != Passed || r.SimulatedNanos > 10e9 || r.RecoveryBoundTicks == 0 {
		t.Errorf("about 2000 decisions: %v after %d ms, %+v", r.Verdict, r.SimulatedNanos/1e6, r.Failure)
	}
	if n := source.Decisions(); n < 2000 || n > 10_000 {
		t.Errorf("%d decisions, about 2000 wanted", n)
	}
}

func BenchmarkFuzzedRun(b *testing.B) {
	for range b.N {
		r := Run(&Options{Source: choice.FromBytes(nil, 500), MaxNanos: 3e9, MaxDecisions: 500})
		if r.Verdict != Passed {
			b.Fatal(r.Failure)
		}
	}
}

// A run that generates ever more events at one instant is stopped with a verdict.
func TestLivelockIsFound(t *testing.T) {
	s := scenario.Bench()
	s.Nemesis.EveryNanos, s.Nemesis.Cascade = 0, 0 // move after move, and no time between them
	if !testsize.Full() {
		s.Faults = scenario.FaultSet(0).With(scenario.FaultDiskFail) // the cheapest move
	}
	r := Run(&Options{Seed: 1, Scenario: &s})
	if r.Verdict != Liveness || r.Failure.Property != "Livelock" || r.Verdict.ExitCode() != 3 {
		t.Errorf("%v: %+v", r.Verdict, r.Failure)
	}
}

// Each step examines the faults that last, so without a bound such a run would take hours to reach its verdict.
func TestLastingFaultsAreBounded(t *testing.T) {
	s := scenario.Bench()
	s.Nemesis.EveryNanos, s.Nemesis.Cascade = 0, 0
	open, most := 0, 0
	Run(&Options{Seed: 1, Scenario: &s, Until: 5000, Trace: func(e *TraceEvent) {
		if e.Kind == TraceFault && e.Lasts {
			open++
		} else if e.Kind == TraceFaultEnd {
			open--
		}
		most = max(most, open)
	}})
	if most != lastingMax {
		t.Errorf("up to %d faults have lasted, want %d", most, lastingMax)
	}
}

// credulous is a workload that reports every retry as a new command.
type credulous struct{ *kvload.Workload }

func (credulous) Repeated(replica.StateMachine) bool { return false }

// The failure for a command that is applied twice names the command, its client, and its entries.
func TestAppliedTwiceNamesTheCommand(t *testing.T) {
	for seed := uint64(1); seed <= 60; seed++ {
		focus, err := scenario.ParseFocus("X")
		if err != nil {
			t.Fatal(err)
		}
		s := scenario.Draw(choice.New(seed), focus)
		s.Traffic.Sessions = 100
		r := Run(&Options{Seed: seed, Scenario: &s, Workload: func() Workload { return credulous{kvload.New(&s.Traffic, kvload.Run{})} }})
		if r.Failure == nil || r.Failure.Property != "Applied Once" {
			continue
		}
		want := regexp.MustCompile(`^operation \d+ of c\d+, .{3,}, was sent more than once, and became entries .*\b\d+@\d+, .*\d+@\d+\. .* entry \d+ as a repeat of entry \d+: `)
		if !want.MatchString(r.Failure.Detail) {
			t.Error(r.Failure.Detail)
		}
		return
	}
	t.Error("no seed has a command that is tried again")
}

// A cluster also recovers from its drill, but the reported time and bound are those of the recovery from the faults.
func TestRecoveryIsToldWithItsOwnBound(t *testing.T) {
	for seed := range testsize.Pick[uint64](2, 4) {
		s := Plain()
		s.FaultNanos, s.Limits.MessageBytes = 3e9, 256 // with small messages the bound grows with the log
		without := Run(&Options{Seed: seed, Scenario: &s})
		s.Drill = "catch-up"
		if r := Run(&Options{Seed: seed, Scenario: &s}); r.RecoveryTicks != without.RecoveryTicks || r.RecoveryBoundTicks != without.RecoveryBoundTicks {
			t.Errorf("seed %d: %d of %d ticks, want %d of %d", seed, r.RecoveryTicks, r.RecoveryBoundTicks, without.RecoveryTicks, without.RecoveryBoundTicks)
		}
	}
}

func TestDirectedScenarioMakesTheSameRun(t *testing.T) {
	for seed := range testsize.Pick[uint64](4, 12) {
		drawn := Run(&Options{Source: choice.NewRecording(seed), MaxNanos: 1e9})
		text, err := json.Marshal(drawn.Directed())
		if err != nil {
			t.Fatal(err)
		}
		s, err := ParseScenario(text)
		if err != nil {
			t.Fatal(err)
		}
		if r := Run(&Options{Seed: 99, Scenario: s}); r.TraceHash != drawn.TraceHash {
			t.Errorf("seed %d: another run, of %d steps and not %d", seed, r.Steps, drawn.Steps)
		}
	}
}
