package worker

import (
	"math"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestShortHuntsBeginWithTheRarestPlans(t *testing.T) {
	testsize.Slow(t)
	const seeds = 50
	count := func(draw func(uint64) *plan.Plan, seeds uint64) int {
		var all []string
		for seed := range seeds {
			all = append(all, features(draw(1+seed))...)
		}
		slices.Sort(all)
		return len(slices.Compact(all))
	}

	chosen := count(DrawRarest, seeds)
	if consecutive := count(plan.Draw, seeds*3/2); chosen <= consecutive {
		t.Errorf("%d chosen plans have %d features, but %d consecutive ones have %d", seeds, chosen, seeds*3/2, consecutive)
	}
}

func TestOrderKeepsEveryPlanAndEachSeedsFamily(t *testing.T) {
	testsize.Slow(t)
	order := rarestFirst(1)
	if !slices.Equal(order, rarestFirst(1)) {
		t.Error("the order is not repeatable")
	}
	slices.Sort(order)
	if n := len(slices.Compact(order)); n != blockSeeds {
		t.Errorf("a block has %d different plans", n)
	}

	for _, seed := range []uint64{0, 1, 2, chosenSeeds, blockSeeds, math.MaxUint64} {
		if p := DrawRarest(seed); p.Seed != seed || p.Family != plan.Draw(seed).Family || p.Check() != nil {
			t.Errorf("seed %d has the plan %+v", seed, p)
		}
	}
}
