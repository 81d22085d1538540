package worker

import "github.com/seaworthy-raft/seaworthy/internal/serversim/plan"

// seedsPerLongRun gives short runs about half of a hunt's CPU time.
const seedsPerLongRun = 10

// seedsPerSessions is how rarely a plan with sessions takes the place of a short one. It is prime, like seedsPerWipe.
const seedsPerSessions = 37

// A Selection holds the flags that restrict a hunt to some plans, of which at most one may be set.
type Selection struct{ Short, Wipes, Long, Groups, Sessions bool }

// Draw returns the plan that a hunt runs for a seed.
func (s Selection) Draw(seed uint64) *plan.Plan {
	// The long run's position moves, so that every twentieth seed, which a hunt runs twice, is a fair sample.
	round, position := (seed-1)/seedsPerLongRun, (seed-1)%seedsPerLongRun
	isLong := position == round/2%seedsPerLongRun
	switch {
	case s.Groups:
		return plan.NewGroups(seed)
	case s.Long:
		return DrawRarest(seed)
	case s.Wipes:
		return plan.NewWipes(seed)
	case s.Sessions, !s.Short && !isLong && seed%seedsPerSessions == 0:
		return plan.NewSessions(seed)
	case s.Short, !isLong:
		return drawShort(seed)
	}

	p := DrawRarest(round + 1)
	p.Seed = seed
	return p
}

// seedsPerWipe is how rare plans with wipes are among the short ones. It is prime, so that it fits no rotation of other plans.
const seedsPerWipe = 23

func drawShort(seed uint64) *plan.Plan {
	if seed%seedsPerWipe == 0 {
		return plan.NewWipes(seed)
	}
	return plan.NewShort(seed)
}

// Flag returns the flag that is set, after a space, or "".
func (s Selection) Flag() string {
	switch {
	case s.Groups:
		return " --groups"
	case s.Long:
		return " --long"
	case s.Short:
		return " --short"
	case s.Wipes:
		return " --wipes"
	case s.Sessions:
		return " --sessions"
	}
	return ""
}
