package shrink

import (
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// A shorter run often needs a decision that the long run does not have: one client that waits a little longer may
// replace five others. Once nothing more can be removed, runs are cheap enough for a random walk through similar ones.
// The walk also accepts runs of equal size, because they may lead to a smaller one.
const (
	// The number of attempts without progress after which a walk stops: for each candidate run, and for the final one.
	shortWalk, longWalk = 50, 1000
	// A walk takes at most about walkSteps times its patience in steps, so a large run gets fewer attempts.
	walkSteps = 1000
	// leftMax is the maximum number of decisions that one attempt makes benign.
	leftMax = 4
)

// Bulk measures how much of a run a reader has to understand: roughly the product of its non-benign decisions and its
// messages.
func Bulk(r *sim.Result) uint64 { return uint64(r.Tape.Faults()+1) * (r.Deliveries + r.Steps/8 + 1) }

// walk moves from the best run to a similar one, until patience consecutive attempts have gained nothing.
func (s *shrinker) walk(patience int) {
	gained := s.attempts
	last := s.attempts + patience*walkSteps/int(max(1, s.best.Steps))
	s.each(1, func(_, most int) (all []attempt) {
		for n := s.attempts; n < min(s.attempts+most, gained+patience, last); n++ {
			all = append(all, s.near(rand.New(rand.NewPCG(uint64(n), 0))))
		}
		return all
	}, func(r *sim.Result) bool {
		if r.Tape.Faults() > s.size() { // A decision that only saves messages would look like a cause.
			return false
		}
		if Bulk(r) < Bulk(s.best) {
			gained = s.attempts
		}
		return Bulk(r) <= Bulk(s.best)
	})
}

// near returns an attempt that differs from the best run in a few decisions or scenario values.
func (s *shrinker) near(random *rand.Rand) attempt {
	a, live := attempt{scenario: s.best.Scenario, tape: s.best.Tape.Clone()}, s.live()
	for range 1 + random.IntN(3) {
		if len(live) > 0 && random.IntN(2) == 0 {
			varyTape(a.tape, live, random)
		} else {
			a.scenario = varied(a.scenario, random)
		}
	}
	return a
}

// varyTape changes a few decisions; live are those that are not benign.
func varyTape(t *choice.Tape, live []int, random *rand.Rand) {
	draw := func(i int) { t.Set(i, random.IntN(t.At(i).Alternatives)) }
	switch random.IntN(3) {
	case 0:
		draw(live[random.IntN(len(live))])
	case 1:
		t.SetBenign(live[random.IntN(len(live))])
		draw(random.IntN(t.Len()))
	default:
		for range 1 + random.IntN(leftMax) {
			t.SetBenign(live[random.IntN(len(live))])
		}
	}
}

// varied returns a scenario with less traffic or different timing.
func varied(old sim.Scenario, random *rand.Rand) sim.Scenario {
	s := old
	scale := func(n *uint64) {
		spread := uint64(64) >> random.IntN(4)
		*n = *n * (96 - spread + random.Uint64N(2*spread+1)) / 96
	}
	switch t := &s.Traffic; random.IntN(7) {
	case 0:
		t.Clients = 1 + random.IntN(max(1, t.Clients))
	case 1:
		t.RetriesMax /= 2
	case 2:
		scale(&t.RatePerSecond)
	case 3:
		scale(&s.FaultNanos)
	case 4:
		scale(&s.Nemesis.EveryNanos)
	case 5:
		scale(&s.Operator.EveryNanos)
	default:
		s.HeartbeatTicks++
	}
	if !fair(&old, &s) {
		return old
	}
	return s
}
