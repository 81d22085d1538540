package shrink

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/faulty"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// punctual is the counter with an invariant that fails if the cluster's state changes at one given nanosecond. No other
// seed has that failure. It passes the time of each change to seen.
type punctual struct {
	sim.Workload
	at   uint64
	seen func(nanos uint64)
}

func (p punctual) Invariants() []sim.Invariant {
	return []sim.Invariant{{Name: "Another Moment", Check: func(v *sim.View) error {
		p.seen(v.Nanos)
		if v.Nanos == p.at {
			return errors.New("the moment has come")
		}
		return nil
	}}}
}

func TestRareFailureIsThinned(t *testing.T) {
	testsize.Slow(t)
	scenario := sim.Plain()
	scenario.FaultNanos, scenario.SnapshotBytes = 2e9, 1<<30 // the counter has a bug in its snapshots
	w := punctual{at: 1}
	o := Options{Runs: 160, Workers: 1, Run: sim.Options{Scenario: &scenario, Workload: func() sim.Workload {
		own := w
		own.Workload = faulty.Counter()
		return own
	}}}
	run := func() *sim.Result {
		options := o.Run
		options.Source = choice.NewRecording(1000)
		return sim.Run(&options)
	}

	var last uint64
	w.seen = func(nanos uint64) {
		if nanos < scenario.FaultNanos && nanos%scenario.TickNanos != 0 {
			last = nanos
		}
	}
	run()
	w = punctual{at: last, seen: func(uint64) {}}
	big := run()
	if big.Failure == nil {
		t.Fatal("the run does not fail")
	}

	small := Run(t.Context(), big, o)
	t.Logf("%d of %d decisions", small.Tape.Faults(), big.Tape.Faults())
	if n := small.Tape.Faults(); !Same(big, small) || n > big.Tape.Faults()/3 {
		t.Errorf("%d of %d decisions are left, with the failure %+v", n, big.Tape.Faults(), small.Failure)
	}
	if again := sim.Run(o.Again(small)); again.TraceHash != small.TraceHash {
		t.Error("its tape does not repeat it")
	}
	o.Workers = 3
	if other := Run(t.Context(), big, o); other.TraceHash != small.TraceHash {
		t.Error("with more workers, another run comes out")
	}
}
