package shrink

import (
	"math/rand/v2"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// The rest of the shrinker relies on other seeds that fail in the same way, and on edits that the failure survives. A rare
// failure in a long run offers neither: each edit shifts the later decisions of its streams to other events, which
// amounts to another seed. Such a run is thinned, with replays that keep each decision at its time; see
// choice.ReplayByTime.
const (
	// A failure is rare if rareSeeds other seeds in a row lack it.
	rareSeeds = 100
	// Thinning ends when thinBatch attempts, and the simpler scenarios after them, have removed less than one in
	// thinGainMin decisions.
	thinBatch   = 200
	thinGainMin = 20
	// An attempt removes all decisions of one kind, or a half, a quarter and so on, in thinScales sizes.
	thinScales = 5
)

// maybeThin thins a fragile run whose failure is rare, once in each round.
func (s *shrinker) maybeThin() {
	if s.size() > fragile && s.seedsInVain >= rareSeeds && s.thinnedRound != s.round {
		s.thinnedRound = s.round
		s.thin()
	}
}

// thin removes decisions from a fragile run, until it is no longer fragile or the attempts gain too little.
func (s *shrinker) thin() {
	for s.size() > fragile && s.hasBudget() {
		before := s.size()
		s.thinTape()
		s.thinScenario()
		if before-s.size() < before/thinGainMin {
			return
		}
	}
}

// thinTape makes thinBatch attempts, in each of which some consecutive decisions of one kind are benign.
func (s *shrinker) thinTape() {
	last := s.attempts + thinBatch
	s.each(1, func(_, most int) (all []attempt) {
		for n := s.attempts; n < min(s.attempts+most, last); n++ {
			a := s.timedAttempt()
			clearPiece(a.tape, rand.New(rand.NewPCG(uint64(n), 2)))
			all = append(all, a)
		}
		return all
	}, func(r *sim.Result) bool { return r.Tape.Faults() < s.size() })
}

// clearPiece makes some consecutive decisions of one kind benign. The more decisions a kind has, the likelier it is chosen.
func clearPiece(t *choice.Tape, random *rand.Rand) {
	all := liveOn(t)
	if len(all) == 0 {
		return
	}

	kind := t.At(all[random.IntN(len(all))]).Stream.Name
	var ofKind []int
	for _, i := range all {
		if t.At(i).Stream.Name == kind {
			ofKind = append(ofKind, i)
		}
	}

	n := max(1, len(ofKind)>>random.IntN(thinScales))
	from := random.IntN(len(ofKind) - n + 1)
	for _, i := range ofKind[from : from+n] {
		t.SetBenign(i)
	}
}

// thinScenario tries each simplification of the scenario once, with the best run's decisions.
func (s *shrinker) thinScenario() {
	for _, change := range s.plainer() {
		s.each(1, func(from, _ int) []attempt {
			one := s.best.Scenario
			change(&one)
			if from > 0 || !fair(&s.best.Scenario, &one) || reflect.DeepEqual(&one, &s.best.Scenario) {
				return nil
			}
			a := s.timedAttempt()
			a.tape = withFaults(a.tape, &a.scenario, &one)
			a.scenario = one
			return []attempt{a}
		}, func(r *sim.Result) bool { return r.Tape.Faults() <= s.size() })
	}
}

// timedRun holds the decisions of a run with their times.
type timedRun struct {
	of    *sim.Result
	tape  *choice.Tape
	times []uint64
}

// timedAttempt returns an attempt that replays the best run by time. The caller may change the values on its tape.
func (s *shrinker) timedAttempt() attempt {
	if s.timed.of != s.best {
		source := choice.Replay(s.best.Tape)
		source.KeepTimes()
		r := s.runWith(&s.best.Scenario, source)
		s.timed = timedRun{of: s.best, tape: r.Tape, times: source.Times()}
	}
	return attempt{scenario: s.best.Scenario, tape: s.timed.tape.Clone(), times: s.timed.times}
}
