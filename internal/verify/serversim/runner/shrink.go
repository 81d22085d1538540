package runner

import (
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// Shrink looks for a plan with fewer and shorter steps that violates the same property, with at most the given number
// of runs. It returns the smallest run that it has found, which may be failed itself.
//
// Any change to a plan changes the schedule of everything after it, and may miss a narrow window by chance. So each
// pass over the simplifications uses another seed, once the first has stopped making progress.
func (r *Runner) Shrink(ctx context.Context, failed *Run, runs int) *Run {
	best := failed
	var reseed uint64
	try := func(change func(*plan.Plan)) bool {
		if runs <= 0 || ctx.Err() != nil {
			return false
		}
		runs--
		p := *best.Plan
		p.Steps, p.Seed = slices.Clone(p.Steps), p.Seed+reseed
		change(&p)
		run := r.Run(&p)
		if run.Property == failed.Property {
			best, reseed = run, 0
		}
		return best == run
	}
	for idle := uint64(0); idle < 4 && runs > 0 && ctx.Err() == nil; {
		before := best
		reseed = idle << 32
		for n := len(best.Plan.Steps); n > 0; n /= 2 {
			for end := len(best.Plan.Steps); end >= n; end -= n {
				try(func(p *plan.Plan) { p.Steps = slices.Delete(p.Steps, end-n, end) })
			}
		}
		for i := range best.Plan.Steps {
			for best.Plan.Steps[i].For > 200*time.Millisecond && try(func(p *plan.Plan) { p.Steps[i].For /= 2 }) {
			}
		}
		if best.Plan.Large {
			try(func(p *plan.Plan) { p.Large = false })
		}
		if best.Plan.Tight {
			try(func(p *plan.Plan) { p.Tight = false })
		}
		if best.Plan.Replicas > 3 {
			try(func(p *plan.Plan) { p.Replicas = 3 })
		}
		if idle++; best != before {
			idle = 0
		}
	}
	return best
}
