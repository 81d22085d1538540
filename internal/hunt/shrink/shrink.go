// Package shrink minimizes a failing run: it looks for a run with fewer faults, decisions, clients and replicas that
// fails in the same way.
//
// A run consists of a scenario and a tape of decisions. The shrinker simplifies both step by step, and keeps each
// change that still violates the same property. A decision that is missing from the tape, or whose alternatives have
// changed, takes its benign value (no fault), so every attempt is a valid run. When nothing more can be removed, the
// shrinker tries random variations of the run, and other seeds. A large run whose failure other seeds lack is
// thinned by replays that match its decisions by time.
package shrink

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/symptom"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Options configures Run.
type Options struct {
	// Run holds the seed, workload, disks and hosts of the failing run.
	Run sim.Options
	// Runs is the maximum number of attempts, and Workers how many of them execute concurrently. The result depends on
	// Runs but not on Workers.
	Runs    int
	Workers int
	// Progress, if not nil, is called after each attempt that counts toward Runs.
	Progress func(attempts int, best *sim.Result)
}

// Run shrinks failed, which must be a failed run with its tape, and returns the smallest run that it found. That may be
// failed itself. If ctx is done, Run returns the best run so far. Size is measured by Bulk, but the result never has more
// steps than failed.
func Run(ctx context.Context, failed *sim.Result, o Options) *sim.Result {
	s := &shrinker{Options: o, ctx: ctx, best: failed, chances: chances, runStepsMax: failed.Steps}
	// From here on the scenario is given, so remove the decisions that drew it.
	tape := failed.Tape.Clone()
	if n := ScenarioDecisions(tape); n > 0 {
		tape.Delete(0, n)
	}
	r := s.run(&attempt{scenario: failed.Scenario, tape: tape})
	if !Same(failed, r) {
		return failed
	}
	s.best = r
	s.quietClients()
	s.rounds(s.best)
	s.insist()
	if s.size() > few {
		s.startAgain()
	}
	s.quietClients()
	s.walk(longWalk)
	s.lowerTape()
	return s.best
}

// The result depends on the order in which the scenario is simplified. The shrinker therefore tries up to roundsMax
// orders. It stops earlier if at most few decisions remain, or after roundSteps steps.
const (
	roundsMax  = 3
	roundSteps = 4_000_000
	few        = 4
)

// rounds shrinks a run in several orders, and keeps the smallest result.
func (s *shrinker) rounds(from *sim.Result) {
	least := from
	for s.round = 1; ; s.round++ {
		// At first, accept any number of decisions. A run with a fresh seed has many, and without such runs the
		// scenario would be fitted to a single tape.
		s.best = from
		s.tryScenarios(func(r *sim.Result) bool { return r.Steps <= 2*from.Steps+10_000 })
		s.leaveOut(s.shrinkScenario)
		s.quietClients()
		s.walk(shortWalk)
		if Bulk(s.best) <= Bulk(least) {
			least = s.best
		}
		s.best = least
		if s.round == roundsMax || s.size() <= few || s.steps >= roundSteps {
			return
		}
	}
}

// A run that keeps more than fragile decisions after large pieces were tried fails because of the timing of all of
// them. Removing them one at a time would use up the attempts.
const fragile = 1000

// insist gives each simplified scenario of a fragile run more and more fresh seeds. In a simpler scenario, another seed
// may fail with fewer decisions.
func (s *shrinker) insist() {
	for least := s.best; s.size() > fragile && s.hasBudget(); s.best = least {
		s.round, s.chances = s.round+1, 3*s.chances
		s.tryScenarios(func(r *sim.Result) bool { return r.Steps <= 2*least.Steps })
		s.leaveOut(nil)
		if Bulk(s.best) <= Bulk(least) {
			least = s.best
		}
	}
}

// leaveOut removes the decisions that the best run does not need. It calls plainer, if not nil, between passes to
// simplify the scenario.
func (s *shrinker) leaveOut(plainer func()) {
	for pieces := 8; s.hasBudget(); {
		before := s.size()
		if plainer != nil {
			plainer()
		}
		s.shrinkTape(pieces)
		if s.size() > before*7/8 {
			if pieces > 2*before || (s.size() > fragile && pieces > 8) {
				return
			}
			pieces *= 4
			if s.size() <= fragile {
				s.skipTurns()
			}
		}
	}
}

// stepsMax is the approximate limit on the steps of all attempts. A large run, such as that of a cluster that never
// recovers, therefore gets fewer attempts.
const stepsMax = 150_000_000

type shrinker struct {
	Options
	ctx      context.Context
	best     *sim.Result
	round    uint64
	chances  int // fresh seeds per simplified scenario
	attempts int
	steps    uint64

	runStepsMax uint64 // of the original run; no longer one is kept

	// See thin.go.
	seedsInVain  int      // the fresh seeds since the last one that had the failure
	thinnedRound uint64   // the latest round that has thinned the run
	timed        timedRun // of the best run, or of an earlier one
}

// attempt is a candidate run, which may fail like the best one.
type attempt struct {
	scenario sim.Scenario
	tape     *choice.Tape // nil: the decisions follow from seed
	times    []uint64     // of the tape's decisions, if they are to be replayed by time
	seed     uint64
}

// size returns how many decisions of the best run are not benign.
func (s *shrinker) size() int { return s.best.Tape.Faults() }

func (s *shrinker) hasBudget() bool {
	return s.attempts < s.Runs && s.steps < stepsMax && s.ctx.Err() == nil
}

// run executes an attempt.
func (s *shrinker) run(a *attempt) *sim.Result {
	switch {
	case a.times != nil:
		return s.runWith(&a.scenario, choice.ReplayByTime(a.tape, a.times))
	case a.tape != nil:
		return s.runWith(&a.scenario, choice.Replay(a.tape))
	}
	return s.runWith(&a.scenario, choice.NewRecording(a.seed))
}

// slackSteps lets an attempt run a little beyond its limit, because the final checks do not run if Until ends a run.
const slackSteps = 1000

// runWith runs a scenario. It stops a run that takes much longer than the best one, because that cannot be better.
func (s *shrinker) runWith(scenario *sim.Scenario, source *choice.Source) *sim.Result {
	o := s.Run
	o.Focus, o.Scenario, o.Until = "", scenario, min(2*s.best.Steps, s.runStepsMax)+slackSteps
	o.Stop = func() bool { return s.ctx.Err() != nil }
	o.Source = source
	return sim.Run(&o)
}

// SizeText formats the number of decisions in r that are not benign.
func SizeText(r *sim.Result) string {
	if n := r.Tape.Faults(); n != 1 {
		return fmt.Sprintf("%d decisions that matter", n)
	}
	return "1 decision that matters"
}

// Same reports whether r fails in the same way as failed.
func Same(failed, r *sim.Result) bool {
	return !r.Abandoned && Fingerprint(r.Verdict.String(), r.Failure) == Fingerprint(failed.Verdict.String(), failed.Failure)
}

// Fingerprint returns what failures of one kind have in common: the verdict, the property, and the call that panicked, if one did.
func Fingerprint(verdict string, f *sim.Failure) string {
	switch {
	case f == nil:
		return verdict
	case verdict != sim.Panic.String():
		return verdict + " " + f.Property
	case f.Property == symptom.Property: // a whole process has crashed, or failed to start
		return verdict + " " + f.Property + " " + symptom.Of(f.Detail)
	}
	lines := strings.SplitN(f.Detail, "\n", 3) // The first line has values, which may differ.
	return verdict + " " + f.Property + " " + lines[min(1, len(lines)-1)]
}

// each executes a list of attempts in order, and keeps every failing result that better accepts. The list depends on
// the best run: list returns up to most attempts, starting at position from. Each group of inRow consecutive attempts
// has the same aim, and disappears from the list once one of them is kept.
func (s *shrinker) each(inRow int, list func(from, most int) []attempt, better func(*sim.Result) bool) {
	for i := 0; s.hasBudget(); {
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
		for k, r := range results {
			if !s.hasBudget() {
				return
			}
			s.attempts++
			s.steps += r.Steps
			same := Same(s.best, r)
			if next[k].tape == nil {
				s.seedsInVain++
				if same {
					s.seedsInVain = 0
				}
			}

			kept := same && r.Steps <= s.runStepsMax && better(r)
			if kept {
				s.best = r
			}
			if s.Progress != nil {
				s.Progress(s.attempts, s.best)
			}
			if kept {
				i -= i % inRow
				break // The remaining results derive from the previous best run.
			}
			i++
		}
	}
}

// Again returns the options that replay r, a result of Run.
func (o *Options) Again(r *sim.Result) *sim.Options {
	again := o.Run
	again.Focus, again.Scenario, again.Source = "", &r.Scenario, choice.Replay(r.Tape)
	return &again
}
