// Package shrink makes a failing run smaller: with fewer faults, decisions, clients and replicas, it still fails in the same way.
//
// A run is a scenario and a tape. Both are made plainer bit by bit (scenario.go, tape.go), and what still violates the same property is kept. A
// decision that is not on the tape any more, or has other alternatives than before, is benign, so every attempt is a run. When nothing more can be
// left out, runs near it (walk.go) and runs of other seeds (again.go) are tried.
package shrink

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Options says how a run is made smaller.
type Options struct {
	// Run has the workload, disks and hosts of the run, and its seed.
	Run sim.Options
	// Runs is how many attempts count at most. What comes out depends on it, and on nothing else: not on Workers, which is how many are
	// made at the same time.
	Runs    int
	Workers int
	// Progress, if not nil, is called after each attempt that counts.
	Progress func(attempts int, best *sim.Result)
}

// Run returns the smallest run that was found, which may be the given one: a failed run with its tape. If ctx ends, that is the best so far.
// Size is the product of decisions and messages, so one with far fewer decisions may be longer.
func Run(ctx context.Context, failed *sim.Result, o Options) *sim.Result {
	s := &shrinker{Options: o, ctx: ctx, best: failed, chances: chances}
	// The scenario is given from now on, so the decisions that drew it go.
	tape := failed.Tape.Clone()
	if n := ScenarioDecisions(tape); n > 0 {
		tape.Delete(0, n)
	}
	r := s.run(&attempt{scenario: failed.Scenario, tape: tape})
	if !Same(failed, r) {
		return failed
	}
	s.rounds(r)
	s.insist()
	if s.size() > few {
		s.startAgain()
	}
	s.walk(longWalk)
	s.lowerTape()
	return s.best
}

// What is left of a run depends on the order in which its scenario is made plainer. So that is done up to roundsMax times, unless few
// decisions are left, or the rounds so far have taken roundSteps.
const (
	roundsMax  = 3
	roundSteps = 4_000_000
	few        = 4
)

// rounds makes a run small in several ways, and keeps the smallest.
func (s *shrinker) rounds(from *sim.Result) {
	least := from
	for s.round = 1; ; s.round++ {
		// At first any number of decisions will do. A run of another seed has many, and without such runs the scenario would be cut to fit one tape.
		s.best = from
		s.tryScenarios(func(r *sim.Result) bool { return r.Steps <= 2*from.Steps+10_000 })
		s.leaveOut(s.shrinkScenario)
		s.walk(shortWalk)
		if Bulk(s.best) <= Bulk(least) {
			least = s.best
		}
		if s.best = least; s.round == roundsMax || s.size() <= few || s.steps >= roundSteps {
			return
		}
	}
}

// fragile: a run that keeps more decisions than this, although large pieces were tried, fails by the timing of all of them. To try each alone would
// use up the attempts.
const fragile = 1000

// insist gives each plainer scenario of a fragile run more and more chances: where less is left to decide, another seed fails with less.
func (s *shrinker) insist() {
	for least := s.best; s.size() > fragile && s.goesOn(); s.best = least {
		s.round, s.chances = s.round+1, 3*s.chances
		s.tryScenarios(func(r *sim.Result) bool { return r.Steps <= 2*least.Steps })
		s.leaveOut(nil)
		if Bulk(s.best) <= Bulk(least) {
			least = s.best
		}
	}
}

// leaveOut takes away from the best run what it does not need. plainer, which may be nil, makes its scenario plainer in between.
func (s *shrinker) leaveOut(plainer func()) {
	for pieces := 8; s.goesOn(); {
		before := s.size()
		if plainer != nil {
			plainer()
		}
		s.shrinkTape(pieces)
		if s.size() > before*7/8 {
			if pieces > 2*before || s.size() > fragile && pieces > 8 {
				return
			}
			pieces *= 4
			if s.size() <= fragile {
				s.skipTurns()
			}
		}
	}
}

// stepsMax is how many steps all attempts take at most, about: a large run, such as one of a cluster that never recovers, gets fewer of them.
const stepsMax = 150_000_000

type shrinker struct {
	Options
	ctx      context.Context
	best     *sim.Result
	round    uint64
	chances  int // of a plainer scenario
	attempts int
	steps    uint64
}

// attempt is a run that may fail as the best does.
type attempt struct {
	scenario sim.Scenario
	tape     *choice.Tape // nil: the decisions follow from seed
	seed     uint64
}

// size returns how many decisions of the best run are not benign.
func (s *shrinker) size() int { return s.best.Tape.Faults() }

func (s *shrinker) goesOn() bool {
	return s.attempts < s.Runs && s.steps < stepsMax && s.ctx.Err() == nil
}

// run makes an attempt. One that takes much longer than the best run is not better.
func (s *shrinker) run(a *attempt) *sim.Result {
	o := s.Run
	o.Focus, o.Scenario, o.Until = "", &a.scenario, 2*s.best.Steps+1000
	if a.tape != nil {
		o.Source = choice.Replay(a.tape)
	} else {
		o.Source = choice.NewRecording(a.seed)
	}
	return sim.Run(&o)
}

// SizeText says how many decisions of a run are not benign.
func SizeText(r *sim.Result) string {
	if n := r.Tape.Faults(); n != 1 {
		return fmt.Sprintf("%d decisions that matter", n)
	}
	return "1 decision that matters"
}

// Same reports whether a run fails in the same way as one that has failed.
func Same(failed, r *sim.Result) bool {
	return Fingerprint(r.Verdict.String(), r.Failure) == Fingerprint(failed.Verdict.String(), failed.Failure)
}

// Fingerprint returns what failures of one kind have in common: the verdict, the property, and the call that panicked, if one did.
func Fingerprint(verdict string, f *sim.Failure) string {
	switch {
	case f == nil:
		return verdict
	case verdict != sim.Panic.String():
		return verdict + " " + f.Property
	}
	lines := strings.SplitN(f.Detail, "\n", 3) // the first has the values, which may differ
	return verdict + " " + f.Property + " " + lines[min(1, len(lines)-1)]
}

// each makes one attempt after another, of a list that the best run decides, and keeps what is better. list returns some of the attempts from one on. So
// many attempts in a row have the same aim, and are gone from the list once one of them is kept.
func (s *shrinker) each(inRow int, list func(from, most int) []attempt, better func(*sim.Result) bool) {
	for i := 0; s.goesOn(); {
		next := list(i, max(1, s.Workers))
		if len(next) == 0 {
			return
		}
		results := make([]*sim.Result, len(next))
		var all sync.WaitGroup
		for k := range next {
			all.Go(func() { results[k] = s.run(&next[k]) })
		}
		all.Wait()
		for _, r := range results {
			if !s.goesOn() {
				return
			}
			s.attempts++
			s.steps += r.Steps
			kept := Same(s.best, r) && better(r)
			if kept {
				s.best = r
			}
			if s.Progress != nil {
				s.Progress(s.attempts, s.best)
			}
			if kept {
				i -= i % inRow
				break // the others began with what was the best before
			}
			i++
		}
	}
}

// Again returns the options that repeat a run which Run has returned.
func (o *Options) Again(r *sim.Result) *sim.Options {
	again := o.Run
	again.Focus, again.Scenario, again.Source = "", &r.Scenario, choice.Replay(r.Tape)
	return &again
}
