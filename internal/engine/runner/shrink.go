package runner

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// Shrink looks for a plan with fewer and shorter steps that fails in the same way, with at most the given number of
// runs. It returns the smallest run that it has found, which may be failed itself. progress, unless nil, is called
// before each run.
func (r *Runner) Shrink(ctx context.Context, failed *Run, runs int, progress func(runsLeft int, best *Run)) *Run {
	s := &shrinker{best: failed, runs: runs, progress: progress, context: ctx}
	s.run = func(p engine.Plan) *Run {
		run, _ := r.RunContext(ctx, p) // it is nil once ctx is done
		return run
	}
	s.shrink()
	return s.best
}

// A shrinker searches for a smaller plan.
//
// Removing a step changes the schedule of everything after it, so a failure that needs a narrow window is lost by
// chance, however irrelevant that step was. Only the removal of the last steps is exact. The shrinker therefore first
// finds the shortest prefix that fails, which ends with the culprit. It then tries a handful of the steps before that
// with many seeds, and only afterwards removes steps one by one.
type shrinker struct {
	context  context.Context
	run      func(engine.Plan) *Run
	progress func(runsLeft int, best *Run)

	best *Run
	runs int // that are left
	// reseed is added to the seed of the next attempts, and reseeds counts the values that it has had.
	reseed, reseeds uint64
}

const (
	// handful is the number of steps that a reader can follow.
	handful = 5
	// idlePassesMax is the number of consecutive passes without progress after which shrinking ends.
	idlePassesMax = 8
)

func (s *shrinker) shrink() {
	s.dropLateSteps()
	s.findPrefix()
	for idle := 0; idle < idlePassesMax && !s.exhausted(); {
		before, runsBefore := s.best, s.runs
		s.tryLastSteps()
		s.dropKinds()
		s.sample(s.runs / 2)
		if idle > 0 {
			s.nextSeed()
		}
		s.dropSteps()
		s.simplifySteps()
		for slices.ContainsFunc(s.best.Plan.Simpler(), s.tryPlan) {
		}

		if s.runs == runsBefore {
			return
		}
		idle++
		if s.best != before {
			idle = 0
		}
	}
}

func (s *shrinker) exhausted() bool { return s.runs <= 0 || s.context.Err() != nil }

func (s *shrinker) steps() []engine.Step {
	_, steps := s.best.Plan.Schedule()
	return slices.Clone(steps)
}

func (s *shrinker) nextSeed() {
	s.reseeds++
	s.reseed = s.reseeds << 32
}

// tryPlan reports whether a plan fails in the same way, and then keeps it.
func (s *shrinker) tryPlan(p engine.Plan) bool {
	if s.exhausted() {
		return false
	}
	if s.progress != nil {
		s.progress(s.runs, s.best)
	}
	s.runs--

	seed, steps := p.Schedule()
	run := s.run(p.WithSchedule(seed+s.reseed, steps))
	if run == nil || !run.failsLike(s.best) {
		return false
	}
	s.best = run
	s.reseed = 0
	return true
}

func (s *shrinker) try(steps []engine.Step) bool {
	seed, _ := s.best.Plan.Schedule()
	return s.tryPlan(s.best.Plan.WithSchedule(seed, steps))
}

// dropLateSteps removes the steps after the violation.
func (s *shrinker) dropLateSteps() {
	all := s.steps()
	early := slices.DeleteFunc(all, func(step engine.Step) bool { return s.best.StepsBegan+step.At > s.best.Simulated })
	if len(early) < len(all) {
		s.try(early)
	}
}

// findPrefix removes steps from the end, by binary search. That matters if the violation is noticed long after its cause.
func (s *shrinker) findPrefix() {
	steps := s.steps()
	if len(steps) <= 1 || !s.try(steps[:len(steps)-1]) {
		return
	}
	for passes, fails := -1, len(steps)-1; fails-passes > 1; {
		if middle := (passes + fails + 1) / 2; s.try(steps[:middle]) {
			fails = middle
		} else {
			passes = middle
		}
	}
}

// tryLastSteps tries the last few steps alone.
func (s *shrinker) tryLastSteps() {
	steps := s.steps()
	for n := 1; n <= handful && 2*n < len(steps); n++ {
		if s.try(steps[len(steps)-n:]) {
			return
		}
	}
}

// dropKinds tries to do without each kind of step.
func (s *shrinker) dropKinds() {
	var tried []engine.Kind
	for _, step := range s.steps() {
		all := s.steps()
		if len(all) <= handful || slices.Contains(tried, step.Kind) {
			continue
		}
		tried = append(tried, step.Kind)
		rest := slices.DeleteFunc(all, func(other engine.Step) bool { return other.Kind == step.Kind })
		if len(rest) > 0 && len(rest) < len(all) && s.try(rest) {
			s.dropLateSteps()
		}
	}
}

// sample tries small selections of steps, each with a new seed, until the plan is small or the runs are spent. Most
// keep the steps just before the end. Others are anywhere, or keep half, in case the failure needs more.
func (s *shrinker) sample(runs int) {
	r := rand.New(rand.NewPCG(s.reseeds, 0))
	for stop := s.runs - runs; s.runs > stop && !s.exhausted() && len(s.steps()) > handful; {
		steps := s.steps()
		switch last := len(steps); r.IntN(4) {
		case 0:
			steps = steps[last-handful:]
		case 1:
			steps = thin(r, steps[max(0, last-2*handful):], handful)
		case 2:
			steps = thin(r, steps, handful)
		default:
			steps = steps[last/2:]
		}

		s.nextSeed()
		if s.try(steps) {
			s.dropLateSteps()
		}
	}
	s.reseed = 0
}

// thin removes random steps other than the last, until n are left.
func thin(r *rand.Rand, steps []engine.Step, n int) []engine.Step {
	for len(steps) > n {
		i := r.IntN(len(steps) - 1)
		steps = slices.Delete(steps, i, i+1)
	}
	return steps
}

// dropSteps removes ranges of steps, from long to short.
func (s *shrinker) dropSteps() {
	for n := len(s.steps()); n > 0; n /= 2 {
		for end := len(s.steps()); end >= n; end = min(end-n, len(s.steps())) {
			if s.try(slices.Delete(s.steps(), end-n, end)) {
				s.dropLateSteps()
			}
		}
	}
}

// simplifySteps shortens the steps.
func (s *shrinker) simplifySteps() {
	for i := range s.steps() {
		for steps := s.steps(); steps[i].For > 200*time.Millisecond; steps = s.steps() {
			steps[i].For /= 2
			if !s.try(steps) {
				break
			}
		}
	}
}
