package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// drilling returns a short scenario without faults that has the drill.
func drilling(kind plan.Drill) Scenario {
	s := scenario.Bench()
	s.Faults, s.FaultNanos = 0, 1e9
	s.Drill = plan.DrillNames[kind]
	if kind == plan.DrillStream {
		s = streaming()
	}
	return s
}

// drillOf runs a scenario, which must pass, and returns what has become of its drill.
func drillOf(t *testing.T, s *Scenario) DrillResult {
	t.Helper()
	r := Run(&Options{Seed: 1, Scenario: s})
	if r.Verdict != Passed {
		t.Fatalf("%s: %v: %+v", s.Drill, r.Verdict, *r.Failure)
	}
	if marked := r.Marks[check.MarkDrilled] == 1; marked != (r.Drill.Outcome == DrillCompleted) {
		t.Errorf("%+v has the mark %d times", r.Drill, r.Marks[check.MarkDrilled])
	}
	return r.Drill
}

// A healthy cluster completes every kind of drill. With a slow disk, it does so once the calm has ended that fault.
func TestDrills(t *testing.T) {
	for kind := plan.DrillNone + 1; kind < plan.DrillCount; kind++ {
		if kind.InCalm() {
			continue
		}
		s := drilling(kind)
		completed := DrillResult{Name: s.Drill, Outcome: DrillCompleted}
		if got := drillOf(t, &s); got != completed {
			t.Errorf("a healthy cluster gives %+v", got)
		}

		s.SlowDisk = scenario.SlowDiskScenario{Replica: 2, SyncNanos: electionNanos(&s)}
		if got := drillOf(t, &s); got != (DrillResult{s.Drill, DrillSkipped, "a disk stays slow"}) {
			t.Errorf("a slow disk gives %+v", got)
		}
		s.Calm = plan.CalmSnapshot
		if got := drillOf(t, &s); got != completed {
			t.Errorf("a slow disk and a calm give %+v", got)
		}
	}
}

func TestRemovedReplicaDoesNotPreventADrill(t *testing.T) {
	s := drilling(plan.DrillTransfer)
	s.Replicas = 4
	s.Schedule = []scenario.Step{{AtNanos: 500e6, Do: "remove", Replicas: []string{"leader"}}}
	if got := drillOf(t, &s); got.Outcome != DrillCompleted {
		t.Errorf("the drill gives %+v", got)
	}
}

func TestDrillWhosePreparationFailsIsCounted(t *testing.T) {
	s := drilling(plan.DrillStream)
	s.Limits.TrailingBytes = 1 << 20 // the leader never leaves the replica behind
	if got := drillOf(t, &s); got.Outcome != DrillAbandoned || got.Reason == "" {
		t.Errorf("the drill gives %+v", got)
	}
}

// A saved scenario may name a drill that is now part of the calm, and have no calm.
func TestFormerDrillsEndInCalm(t *testing.T) {
	for _, kind := range []plan.Drill{plan.DrillUpdate, plan.DrillBarrier, plan.DrillFound} {
		s := drilling(kind)
		w := newTestWorld(t, &Options{Seed: 1, Scenario: &s})
		w.run()
		if address := w.hosts[w.leader()].members.Member(w.hosts[w.leader()].id).Address; w.failure != nil || address != "calm.0" {
			t.Errorf("%s: the leader's address is %q, and the failure is %+v", s.Drill, address, w.failure)
		}
	}
}
