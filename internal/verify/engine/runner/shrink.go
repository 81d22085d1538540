package runner

import (
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
)

// Shrink looks for a plan with fewer and shorter steps that violates the same property, with at most the given number
// of runs. It returns the smallest run that it has found, which may be failed itself. progress, unless nil, is called
// before each run.
//
// Any change to a plan changes the schedule of everything after it, and may miss a narrow window by chance. So each
// pass over the simplifications uses another seed, once the first has stopped making progress.
func (r *Runner) Shrink(ctx context.Context, failed *Run, runs int, progress func(runsLeft int, best *Run)) *Run {
	best := failed
	var reseed uint64
	steps := func() []engine.Step {
		_, steps := best.Plan.Schedule()
		return slices.Clone(steps)
	}
	try := func(p engine.Plan, steps []engine.Step) bool {
		if runs <= 0 || ctx.Err() != nil {
			return false
		}
		if progress != nil {
			progress(runs, best)
		}
		runs--
		seed, _ := p.Schedule()
		run, err := r.RunContext(ctx, p.WithSchedule(seed+reseed, steps))
		if err == nil && run.Property == failed.Property {
			best, reseed = run, 0
		}
		return best == run
	}
	dropLateSteps := func() {
		all := steps()
		if early := slices.DeleteFunc(all, func(s engine.Step) bool { return s.At > best.Simulated }); len(early) < len(all) {
			try(best.Plan, early)
		}
	}
	for idle := uint64(0); runs > 0 && ctx.Err() == nil; {
		before, runsBefore := best, runs
		dropLateSteps()
		reseed = idle << 32
		for n := len(steps()); n > 0; n /= 2 {
			for end := len(steps()); end >= n; end = min(end-n, len(steps())) {
				if try(best.Plan, slices.Delete(steps(), end-n, end)) {
					dropLateSteps()
				}
			}
		}
		for i := range steps() {
			for s := steps(); s[i].For > 200*time.Millisecond; s = steps() {
				if s[i].For /= 2; !try(best.Plan, s) {
					break
				}
			}
		}
		for slices.ContainsFunc(best.Plan.Simpler(), func(p engine.Plan) bool {
			_, steps := p.Schedule()
			return try(p, steps)
		}) {
		}
		if idle++; best != before {
			idle = 0
		} else if idle == idlePassesMax || runs == runsBefore {
			break
		}
	}
	return best
}

// idlePassesMax is the number of consecutive passes without progress after which shrinking ends.
const idlePassesMax = 8
