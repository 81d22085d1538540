package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// Every kind of drill runs, and a healthy cluster passes it.
func TestDrills(t *testing.T) {
	s := Bench()
	s.Faults, s.FaultNanos = 0, 2e9
	drilled := uint32(0)
	for seed := range uint64(30) {
		s.Drill = plan.DrillNames[1+seed%uint64(plan.DrillCount-1)]
		r := Run(&Options{Seed: seed, Scenario: &s})
		if r.Verdict != Passed {
			t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
		}
		drilled += r.Marks[check.MarkDrilled]
	}
	if drilled < 25 {
		t.Errorf("%d drills in 30 runs", drilled)
	}
}
