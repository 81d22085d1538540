package sim

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// newTestWorld returns a world as Run builds it, before its first event.
func newTestWorld(t *testing.T, o *Options) *world {
	t.Helper()
	w := &world{options: o, result: &Result{Seed: o.Seed}}
	w.build()
	return w
}

// quietWorld returns a fault-free world that has run for a second, and its trace.
func quietWorld(t *testing.T, seed uint64, change func(*Scenario)) (*world, *[]TraceEvent) {
	t.Helper()
	s := scenario.Bench()
	s.Faults = 0
	if change != nil {
		change(&s)
	}
	var events []TraceEvent
	w := newTestWorld(t, &Options{Seed: seed, Scenario: &s, Trace: func(e *TraceEvent) { events = append(events, *e) }})
	w.startHosts()
	w.runUntil(1e9)
	if w.failure != nil {
		t.Fatalf("%+v", *w.failure)
	}
	if w.leader() < 0 {
		t.Fatal("no leader within a second without faults")
	}
	return w, &events
}

// calm returns a fault-free scenario in which the operator sends the given kinds of request.
func calm(kinds ...plan.Request) Scenario {
	s := scenario.Bench()
	s.Faults = 0
	s.FaultNanos = 10e9
	s.Spares = 6
	s.Operator = scenario.OperatorScenario{EveryNanos: 150e6, Requests: make([]uint32, plan.OpCount), Repeat: 20, Anywhere: 10, Conditional: 30, Retire: 50}
	for _, k := range kinds {
		s.Operator.Requests[k] = 4
	}
	return s
}

// passes runs a scenario with a few seeds, checks that together they reach the wanted coverage marks, and returns all
// their marks. Unless tests run at full size, it stops as soon as the marks are reached.
func passes(t *testing.T, s Scenario, want ...check.Mark) (marks check.Marks) {
	t.Helper()
	missing := func(m check.Mark) bool { return marks[m] == 0 }
	for seed := range uint64(6) {
		if !testsize.Full() && seed > 0 && !slices.ContainsFunc(want, missing) {
			break
		}
		r := Run(&Options{Seed: seed, Scenario: &s})
		if r.Verdict != Passed {
			t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
		}
		for m, n := range r.Marks {
			marks[m] += n
		}
	}
	for _, m := range want {
		if marks[m] == 0 {
			t.Errorf("never reached: %v", m)
		}
	}
	return marks
}

// These give tests the implementations behind the engine's interfaces.

func (w *world) nemesis() *nemesis        { return w.faults.owner[eventMove].(*nemesis) }
func (w *world) operator() *operator      { return w.faults.owner[eventOperate].(*operator) }
func (w *world) loss() *diskLoss          { return w.faults.owner[eventLoss].(*diskLoss) }
func (w *world) cluster() *clusterMonitor { return w.monitor.(*clusterMonitor) }
func (h *host) checks() *replicaMonitor   { return h.monitor.(*replicaMonitor) }
