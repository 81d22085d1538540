package fate

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/faulty"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Of the runs that leave the failing one before the decision with which it was lost, fewer fail than of those after it.
func TestRunIsLostOnce(t *testing.T) {
	o := Options{Run: sim.Options{Workload: faulty.Counter}}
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
		if fix := TryFix(t.Context(), failed.Tape, r.Places, o); fix.Before == 0 || fix.Now < fix.Before {
			t.Errorf("nothing was fixed: %+v", fix)
		}
		return
	}
	t.Fatal("no seed fails")
}
