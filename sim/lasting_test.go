package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// openFaults follows the faults of a trace, as a reader would, and compares them with what happens in the run.
type openFaults struct {
	t     *testing.T
	seed  uint64
	at    uint64
	open  []sim.TraceEvent
	ended map[scenario.FaultKind]int
}

func kindOf(e *sim.TraceEvent) scenario.FaultKind { return scenario.FaultKind(e.Field("fault")) }

func (o *openFaults) add(e *sim.TraceEvent) {
	if e.At < o.at {
		o.t.Fatalf("seed %d: time goes back from %d: %s", o.seed, o.at, e.Render())
	}
	o.at = e.At

	switch e.Kind {
	case sim.TraceFault:
		if strings.Contains(e.Detail, ", for ") && !e.Lasts {
			o.t.Fatalf("seed %d: a fault has a duration, but promises no end: %s", o.seed, e.Render())
		}
		if e.Lasts {
			o.open = append(o.open, *e)
		}
	case sim.TraceFaultEnd:
		i := slices.IndexFunc(o.open, func(f sim.TraceEvent) bool {
			return kindOf(&f) == kindOf(e) && f.Field("slot") == e.Field("slot")
		})
		if i < 0 {
			o.t.Fatalf("seed %d: a fault ends that is not in effect: %s", o.seed, e.Render())
		}
		o.open = slices.Delete(o.open, i, i+1)
		o.ended[kindOf(e)]++
	case sim.TraceSend, sim.TraceHeld:
		o.forbid(e, func(f *sim.TraceEvent) bool { return separates(f, e.Replica+1, int(e.Field("to"))) })
		o.forbid(e, func(f *sim.TraceEvent) bool {
			return e.Kind == sim.TraceSend && kindOf(f) == scenario.FaultClog &&
				strings.HasPrefix(f.Detail, fmt.Sprintf("r%d to r%d,", e.Replica+1, e.Field("to")))
		})
	case sim.TraceLost:
		isPartition := func(f sim.TraceEvent) bool {
			return scenario.FaultSplit <= kindOf(&f) && kindOf(&f) <= scenario.FaultDepose
		}
		if e.Detail == "partition" && !slices.ContainsFunc(o.open, isPartition) {
			o.t.Fatalf("seed %d: no partition is in effect: %s", o.seed, e.Render())
		}
	case sim.TraceDeliver:
		o.forbid(e, func(f *sim.TraceEvent) bool { return kindOf(f) == scenario.FaultPause && f.Replica == e.Replica })
	}
}

// forbid fails the test if a fault that rules out e is in effect.
func (o *openFaults) forbid(e *sim.TraceEvent, rulesOut func(fault *sim.TraceEvent) bool) {
	for i := range o.open {
		if f := &o.open[i]; rulesOut(f) {
			o.t.Fatalf("seed %d: this fault has not ended:\n%s\n%s", o.seed, f.Render(), e.Render())
		}
	}
}

// separates reports whether a fault puts two replicas on different sides, as "r1+r3 | r2" does.
func separates(fault *sim.TraceEvent, a, b int) bool {
	sides, _, _ := strings.Cut(fault.Detail, ",")
	sideOf := func(id int) int {
		return slices.IndexFunc(strings.Split(sides, " | "), func(side string) bool {
			return slices.Contains(strings.Split(side, "+"), fmt.Sprint("r", id))
		})
	}
	return sideOf(a) >= 0 && sideOf(b) >= 0 && sideOf(a) != sideOf(b)
}

// A fault is in effect from its event to the event of its end, and no longer, however it ends.
func TestEveryFaultThatEndsSaysSo(t *testing.T) {
	testsize.Slow(t)
	ended := map[scenario.FaultKind]int{}
	for seed := uint64(1); seed <= testsize.Pick[uint64](20, 200); seed++ {
		o := &openFaults{t: t, seed: seed, ended: ended}
		r := sim.Run(&sim.Options{Seed: seed, Trace: o.add, MaxNanos: 5e9})
		if r.Failure != nil {
			t.Fatalf("seed %d: %s", seed, r.Failure.Detail)
		}
		o.forbid(&sim.TraceEvent{Replica: -1}, func(f *sim.TraceEvent) bool { return !strings.HasSuffix(f.Detail, "permanently") })
	}
	for _, kind := range []scenario.FaultKind{scenario.FaultIsolate, scenario.FaultDiskStall, scenario.FaultDiskFull, scenario.FaultSaveFail} {
		if ended[kind] == 0 {
			t.Errorf("no fault of the kind %v has ended", kind)
		}
	}
}

// The steps of a schedule begin and end faults too.
func TestScheduledFaultsEnd(t *testing.T) {
	s := sim.Plain()
	s.FaultNanos = 2e9
	for _, step := range []sim.Step{
		{Do: "cut"}, {Do: "disk-stall"}, {Do: "apply-stall"}, {Do: "disk-slow", Factor: 4}, {Do: "clock-rate", RatePPM: 900_000},
	} {
		step.AtNanos = 500e6
		step.ForNanos = 300e6
		step.Replicas = []string{"r2"}
		s.Schedule = append(s.Schedule, step)
	}

	o := &openFaults{t: t, ended: map[scenario.FaultKind]int{}}
	r := sim.Run(&sim.Options{Scenario: &s, Trace: func(e *sim.TraceEvent) {
		o.add(e)
		if e.Kind == sim.TraceFaultEnd && e.At != 800e6 {
			t.Errorf("want an end at 0.8 s: %s", e.Render())
		}
	}})
	if r.Failure != nil || len(o.ended) != len(s.Schedule) {
		t.Errorf("failure %v; these faults have ended: %v", r.Failure, o.ended)
	}
}
