package recorded

import (
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// StepsMax is a budget for Judge that needs less than 1 GiB of memory, and usually less than half a minute.
const StepsMax = 3_000_000

// Judgement is the result of checking a history.
type Judgement struct {
	// Verdict is Ok only if every part is linearizable, and Illegal if one is not. See also EvidenceOf.
	Verdict linearizability.Verdict
	// Part is the first part that is not linearizable, and Violation explains why. Contradiction lists the conflicting
	// answers; it is empty if the part is wrong only in log order.
	Part          *Part
	Violation     linearizability.Violation
	Contradiction linearizability.Contradiction
	// Undecided lists the parts without a verdict if Verdict is Unknown.
	Undecided []Place
	// Ambiguity is set instead of Undecided if the file can be understood in two ways with different verdicts. It says
	// which, and what to do.
	Ambiguity string
}

// Place is an operation that the search in a part has reached.
type Place struct {
	Part *Part
	Op   linearizability.OpID
}

// Line returns the line of the operation's call.
func (p Place) Line() int { return p.Part.Lines[p.Op][0] }

// The budget for each part begins with firstSteps and one step per operation, and grows by the factor stepsGrowth.
const (
	firstSteps  = 1000
	stepsGrowth = 8
)

// Judge checks all parts for linearizability, with a budget of at most stepsMax per attempt; see
// linearizability.Checker.Whole. It raises the budget for all parts together, so that an easy violation in one part is
// found before much time is spent on another.
func Judge(parts []Part, stepsMax uint64) (j Judgement, err error) {
	return JudgeWithProgress(parts, stepsMax, nil)
}

// JudgeWithProgress is Judge, but passes the place that the search has reached to progress, unless that is nil. The
// calls may be frequent. They do not overlap, but may come from another goroutine.
func JudgeWithProgress(parts []Part, stepsMax uint64, progress func(Place)) (Judgement, error) {
	judge := func(parts []Part) (Judgement, error) { return judgeParts(parts, stepsMax, progress) }
	first, err := judge(parts)
	if err != nil || first.Verdict == linearizability.Unknown {
		return first, err
	}
	return confirm(first, parts, judge)
}

func judgeParts(parts []Part, stepsMax uint64, progress func(Place)) (Judgement, error) {
	left := make([]attempt, len(parts))
	for i := range parts {
		left[i] = attempt{part: &parts[i], steps: min(firstSteps+uint64(parts[i].History.Len()), stepsMax)}
	}

	var undecided []Place
	for ; len(left) > 0; left = left[1:] {
		a := left[0]
		if len(left) == 1 {
			// No other part is waiting.
			a.steps = stepsMax
		}
		c := a.part.checker(progress)
		r, err := a.part.check(c, a.steps, stepsMax)
		switch {
		case err != nil:
			return Judgement{}, err
		case r.Verdict == linearizability.Illegal:
			j := Judgement{Verdict: r.Verdict, Part: a.part, Violation: r.Violation, Contradiction: r.Contradiction}
			return j, nil
		case r.Verdict == linearizability.Ok:
		case a.steps == stepsMax:
			undecided = append(undecided, Place{Part: a.part, Op: r.Stalled})
		case a.steps > stepsMax/stepsGrowth:
			left = append(left, attempt{part: a.part, steps: stepsMax})
		default:
			left = append(left, attempt{part: a.part, steps: a.steps * stepsGrowth})
		}
	}

	if len(undecided) > 0 {
		return Judgement{Undecided: undecided}, nil
	}
	return Judgement{Verdict: linearizability.Ok}, nil
}

// attempt is a part and its next budget.
type attempt struct {
	part  *Part
	steps uint64
}

func (p *Part) checker(progress func(Place)) *linearizability.Checker {
	c := linearizability.NewChecker(p.Model)
	if progress != nil && p.History.Len() > 0 {
		c.Progress = func(id linearizability.OpID) { progress(Place{Part: p, Op: id}) }
		c.Progress(0)
	}
	return c
}

// check uses a part's points if they suffice for a verdict, and otherwise searches with the budget steps. It may use
// stepsMax to minimize a contradiction.
func (p *Part) check(c *linearizability.Checker, steps, stepsMax uint64) (linearizability.Report, error) {
	if p.History.HasPoints() {
		r, err := c.Points(p.History)
		if err != nil || r.Verdict == linearizability.Ok || p.Placed {
			return linearizability.Report{Result: r}, err
		}
	}
	if steps == stepsMax {
		return c.Check(p.History, steps)
	}

	r, err := c.Whole(p.History, steps)
	if err != nil || r.Verdict != linearizability.Illegal {
		return linearizability.Report{Result: r}, err
	}
	return c.Check(p.History, stepsMax)
}
