package fate

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/faulty"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Runs that branch off before the critical decision fail less often than those that branch off after it.
func TestRunIsLostOnce(t *testing.T) {
	testsize.Slow(t)
	o := Options{Run: sim.Options{Workload: faulty.Counter}}
	if !testsize.Full() { // Drawn scenarios have more replicas and clients, and take longer.
		s := sim.Plain()
		s.FaultNanos, s.SnapshotBytes, s.Traffic.Clients, s.Traffic.RatePerSecond = 3e9, 2048, 2, 30
		s.Faults, s.Nemesis = scenario.FaultSet(0).With(scenario.FaultCrash), scenario.NemesisScenario{EveryNanos: 2e9, DurationNanos: 100e6}
		o.Run.Scenario = &s
	}
	for seed := uint64(1); seed < 1000; seed++ {
		run := o.Run
		run.Source = choice.NewRecording(seed)
		failed := sim.Run(&run)
		if failed.Failure == nil || failed.Steps > 2000 {
			continue
		}
		r := Find(t.Context(), failed, o)
		if r.After.Failed <= r.Before.Failed || r.After.Decisions != r.Lost+1 || r.Step == 0 || r.Step > failed.Steps {
			t.Errorf("%+v", r)
		}
		places := testsize.Pick([]Place{r.Before, r.After}, r.Places)
		if fix := TryFix(t.Context(), failed.Tape, places, o); fix.Before == 0 || fix.Now < fix.Before {
			t.Errorf("nothing was fixed: %+v", fix)
		}
		return
	}
	t.Fatal("no seed fails")
}
