package worker

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

func TestGuideMutatesThePlanOfTheRarestBranch(t *testing.T) {
	var g Guide
	g.Note(&runner.Run{Plan: plan.NewGroups(1), Result: plan.Result{Coverage: "a.go=0102"}})
	g.Note(&runner.Run{Plan: plan.New(1), Result: plan.Result{Coverage: "a.go=0104", Property: plan.NoLoss}})
	if g.Draw(2) != nil {
		t.Error("the guide mutates before it knows what is rare")
	}
	for range warmUpRuns {
		g.Note(&runner.Run{Plan: plan.New(1), Result: plan.Result{Coverage: "a.go=0100"}})
	}

	for seed := uint64(2); seed < 40; seed += 2 {
		if p := g.Draw(seed); p == nil || p.Groups == 0 || p.Seed != seed || g.Draw(seed+1) != nil {
			t.Fatalf("seed %d has the plan %+v, or the next one is mutated too", seed, p)
		}
	}
}
