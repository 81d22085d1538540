package recorded

import (
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// StepsMax is a budget for Judge that needs less than 1 GiB of memory, and usually less than half a minute.
const StepsMax = 3_000_000

// Judgement is the result of checking a history.
type Judgement struct {
	// Verdict is Ok only if every part is linearizable, and Illegal if one is not.
	Verdict linearizability.Verdict
	// Part is the first part that is not linearizable, and Violation explains why. Contradiction lists the conflicting
	// answers; it is empty if the part is wrong only in log order.
	Part          *Part
	Violation     linearizability.Violation
	Contradiction linearizability.Contradiction
}

// Judge checks all parts for linearizability, with at most stepsMax model steps per attempt. It raises the budget for
// all parts together, so that an easy violation in one part is found before much time is spent on another.
func Judge(parts []Part, stepsMax uint64) (j Judgement, err error) {
	left := make([]*Part, len(parts))
	for i := range parts {
		left[i] = &parts[i]
	}
	for steps := min(1000, stepsMax); ; steps = min(8*steps, stepsMax) {
		var open []*Part
		for _, p := range left {
			c := linearizability.NewChecker(p.Model)
			r, err := p.check(c, steps)
			switch {
			case err != nil:
				return j, err
			case r.Verdict == linearizability.Unknown:
				open = append(open, p)
			case r.Verdict == linearizability.Illegal:
				j.Verdict, j.Part, j.Violation = r.Verdict, p, r.Violation
				if r.Violation.Kind == linearizability.ViolationHistory {
					j.Contradiction, err = c.Contradiction(p.History, stepsMax)
				}
				return j, err
			}
		}
		if left = open; len(left) == 0 {
			j.Verdict = linearizability.Ok
		}
		if len(left) == 0 || steps == stepsMax {
			return j, nil
		}
	}
}

// check uses a part's points if they suffice for a verdict, and otherwise searches all orders.
func (p *Part) check(c *linearizability.Checker, steps uint64) (linearizability.Result, error) {
	if p.History.HasPoints() {
		if r, err := c.Points(p.History); err != nil || r.Verdict == linearizability.Ok || p.Placed {
			return r, err
		}
	}
	return c.Whole(p.History, steps)
}
