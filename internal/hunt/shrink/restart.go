package shrink

import (
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/sim"
)

// How far a run shrinks depends on the run. In a simplified scenario, other seeds soon fail in the same way, and one of
// them may shrink further.
const (
	startsMax  = 20
	startSteps = 1_000_000 // approximate limit on the steps of all runs tried
)

// startAgain looks for other seeds that fail in the same way, shrinks each of them, and keeps the smallest.
func (s *shrinker) startAgain() {
	least := s.best
	runs := s.attempts + int(startSteps/max(1, least.Steps))
	for range startsMax {
		s.best = least
		found := false
		s.each(1, func(_, most int) (all []attempt) {
			for k := 0; !found && k < most && s.attempts+k < runs; k++ {
				all = append(all, another(least, uint64(s.attempts+k)))
			}
			return all
		}, func(*sim.Result) bool { found = true; return true })
		if !found {
			break
		}
		s.leaveOut(nil)
		s.walk(shortWalk)
		if Bulk(s.best) < Bulk(least) {
			least = s.best
		}
	}
	s.best = least
}

// another returns an attempt with its own decisions, in a scenario much like that of r.
func another(r *sim.Result, seed uint64) attempt {
	a, random := attempt{scenario: r.Scenario, seed: seed}, rand.New(rand.NewPCG(seed, 1))
	for range random.IntN(4) {
		a.scenario = varied(a.scenario, random)
	}
	return a
}
