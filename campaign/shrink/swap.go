package shrink

import (
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/sim"
)

// What a run needs depends on where it came from. In a plain scenario others that fail in the same way are found soon, and
// one of them may need less.
const (
	startsMax  = 20
	startSteps = 500_000 // of all runs that are tried, about
)

// startAgain looks for other runs of the same scenario that fail in the same way, makes each of them small, and keeps the smallest.
func (s *shrinker) startAgain() {
	least := s.best
	runs := s.attempts + int(startSteps/max(1, least.Steps))
	for range startsMax {
		s.best = least
		found := false
		s.each(1, func(_, most int) (all []attempt) {
			for k := 0; !found && k < most && s.attempts+k < runs; k++ {
				all = append(all, attempt{scenario: least.Scenario, seed: uint64(s.attempts + k)})
			}
			return all
		}, func(*sim.Result) bool { found = true; return true })
		if !found {
			break
		}
		s.leaveOut(nil)
		if s.size() < least.Tape.Faults() {
			least = s.best
		}
	}
	s.best = least
}

// What a shorter run would need is often not among the decisions of the long one: a client that waits a little longer saves five others. When nothing
// more can be left out, a small run is therefore cheap enough to try others that are near it.
const (
	// swapsMax is how many such attempts may fail, and swapSteps how many steps all of them take, about.
	swapsMax  = 400
	swapSteps = 2_000_000
	// left decisions at most become benign in one attempt, and drawn others, or some of the same, take any value.
	leftMax, drawnMax = 5, 2
)

// swap leaves out some decisions, and draws fewer others for them.
func (s *shrinker) swap() {
	s.each(1, func(from, most int) (all []attempt) {
		if live := s.live(); len(live) > 1 {
			last := min(swapsMax, int(swapSteps/max(1, s.best.Steps)))
			for i := from; i < min(from+most, last); i++ {
				all = append(all, s.near(live, uint64(s.attempts+i-from)))
			}
		}
		return all
	}, func(r *sim.Result) bool { return r.Tape.Faults() < s.size() })
}

// near returns an attempt that differs from the best run in a few decisions; live are those of it that are not benign.
func (s *shrinker) near(live []int, seed uint64) attempt {
	random, t := rand.New(rand.NewPCG(seed, 0)), s.best.Tape.Clone()
	left := min(len(live), 1+random.IntN(leftMax))
	for _, k := range random.Perm(len(live))[:left] {
		t.SetBenign(live[k])
	}
	for range min(left-1, random.IntN(drawnMax+1)) {
		i := random.IntN(t.Len())
		t.Set(i, random.IntN(t.At(i).Alternatives))
	}
	return attempt{scenario: s.best.Scenario, tape: t}
}
