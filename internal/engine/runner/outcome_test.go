package runner

import (
	"maps"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// emptyPlan has no steps.
type emptyPlan struct{ engine.Plan }

func (emptyPlan) Schedule() (uint64, []engine.Step) { return 0, nil }

func TestSummaryKeepsTheEvidenceOfAllSeeds(t *testing.T) {
	results := []engine.Result{
		{Attached: true, Unseen: []string{"no restart", "no snapshot"}, Vacuous: "too hard"},
		{Attached: true, Unseen: []string{"no snapshot"}, Vacuous: "no answer"},
		{Vacuous: "too hard"},
	}
	s := &hunt.Summary{Reached: map[string]uint64{}}
	for _, result := range results {
		run := Run{Plan: emptyPlan{}, Result: result}
		for _, name := range run.Outcome().Reached {
			s.Reached[name]++
		}
	}

	if got := Unseen(s); !slices.Equal(got, []string{"no snapshot"}) {
		t.Errorf("no seed has exercised %q", got)
	}
	if got := VacuousReasons(s); !maps.Equal(got, map[string]uint64{"too hard": 2, "no answer": 1}) {
		t.Errorf("the reasons are %v", got)
	}
}
