package worker

import (
	"math/rand/v2"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// A Guide steers a long hunt towards the branches of the product that few runs have taken. Its plans depend on the order
// in which runs end, so a failure is repeated from its saved plan, not from its seed. The zero value is ready for use,
// and it is safe for concurrent use.
type Guide struct {
	mu       sync.Mutex
	runs     int
	branches []branch
	places   map[branchID]int // in branches
}

type branch struct {
	// visits counts the runs that have taken the branch, and the mutations that were made for it. The latter keep a
	// branch that was taken by luck from using up the hunt.
	visits int
	latest *plan.Plan
}

// warmUpRuns is the number of runs before which most branches look rare.
const warmUpRuns = 100

// Note records the coverage of a long run. A failed one is ignored, because its mutations would find the same bug.
func (g *Guide) Note(run *runner.Run) {
	if run.Property != "" || run.Plan.(*plan.Plan).Short != "" {
		return
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.places == nil {
		g.places = map[branchID]int{}
	}
	g.runs++
	for id := range takenBranches(run.Coverage) {
		if _, seen := g.places[id]; !seen {
			g.places[id] = len(g.branches)
			g.branches = append(g.branches, branch{})
		}
		b := &g.branches[g.places[id]]
		b.visits++
		b.latest = run.Plan.(*plan.Plan)
	}
}

// Draw returns a mutation of the plan that last took the rarest branch. It returns nil for every other seed, which should
// get a fresh plan: those find more new branches than mutations do.
func (g *Guide) Draw(seed uint64) *plan.Plan {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.runs < warmUpRuns || seed%2 == 1 {
		return nil
	}

	var rarest *branch
	for _, i := range rand.New(rand.NewPCG(seed, 2)).Perm(len(g.branches)) {
		if b := &g.branches[i]; rarest == nil || b.visits < rarest.visits {
			rarest = b
		}
	}
	if rarest == nil {
		return nil
	}
	rarest.visits++
	return rarest.latest.Mutate(seed)
}
