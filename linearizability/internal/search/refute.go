package search

import "slices"

// refuter looks for a counterexample, and keeps the account of the budget.
type refuter struct {
	*index
	steps, stepsMax uint64
}

const (
	// opsPerStep is how many operations can be sifted for a window in about the time of one step.
	opsPerStep = 64
	// These are the least budget for minimizing, and the least patience for each attempt. A small budget must not turn
	// a short proof into a long one.
	minimizeStepsMin    = 1 << 20
	minimizePatienceMin = 5 * windowSteps
)

// refute looks for answers that contradict each other within reach returns of the place where w has stalled. It returns
// nil if it finds none. patience bounds the search in each window.
func (r *refuter) refute(w *walk, reach, patience int) []opID {
	// The search looks ahead, so the contradiction may end after the stall.
	var near []opID
	for _, id := range r.byReturn[max(0, w.deepest-reach):min(len(r.byReturn), w.deepest+1+reach/2)] {
		near = r.appendEvidence(near, id)
	}
	suspect := r.byReturn[w.deepest]
	if w.starved != noOp {
		suspect = w.starved
		near = r.appendEvidence(near, suspect)
	}
	near = sortedSet(near)

	// The blind writes and the answers about the suspect's value are a much smaller search, and often enough.
	few := slices.DeleteFunc(slices.Clone(near), func(id opID) bool {
		o := &r.given[id]
		return !o.Blind() && o.From != r.given[suspect].From
	})
	if len(few) < len(near) && r.search(r.given, few, patience) == exhausted {
		return few
	}
	if r.search(r.given, near, patience) == exhausted {
		return near
	}
	return nil
}

// refuteExhausted finds the counterexample after w has run out of moves. The windows grow until they cover the history.
func (r *refuter) refuteExhausted(w *walk) Proposal {
	for reach := 2; reach/4 <= len(r.byReturn) && r.steps < r.stepsMax; reach *= 2 {
		// Any window that suffices is at most as hard as the search that has ended.
		patience := windowSteps + int(w.steps)
		answers := r.refute(w, reach, patience)
		if answers != nil {
			return r.minimize(answers, patience)
		}
	}
	return r.giveUp(w)
}

func (r *refuter) giveUp(w *walk) Proposal {
	return Proposal{Stalled: r.byReturn[w.deepest], Steps: r.steps}
}

// search searches the window of some answers in ops.
func (r *refuter) search(ops []op, answers []opID, patience int) outcome {
	if len(answers) == 0 {
		return linearized
	}
	x := newIndex(newWindow(ops, answers).ops)
	r.steps += uint64(len(ops)/opsPerStep + len(x.ops))
	if x.scan() != nil {
		return exhausted
	}
	w := newWalk(x)
	result := w.run(patience)
	r.steps += w.steps
	return result
}

// minimize drops as many answers from a counterexample as it can, in pieces of halving size.
func (r *refuter) minimize(answers []opID, patience int) Proposal {
	start := r.steps
	allowance := max(r.stepsMax, minimizeStepsMin)
	patience = max(patience, minimizePatienceMin)

	// The attempts work on the first window, so that their cost does not depend on the length of the history.
	whole := newWindow(r.given, answers)
	kept := whole.answers
	minimal := true
	for size := len(kept); size > 1; {
		size = (size + 1) / 2
		minimal = true // Only the last pass, which drops single answers, decides this.
		for from := 0; from < len(kept); {
			if r.steps-start >= allowance {
				minimal = false
				break
			}
			fewer := slices.Concat(kept[:from], kept[min(from+size, len(kept)):])
			switch r.search(whole.ops, fewer, patience) {
			case exhausted:
				kept = fewer
			case stalled:
				minimal = false
				from += size
			case linearized:
				from += size
			}
		}
	}

	p := Proposal{Minimal: minimal, Steps: r.steps}
	for _, id := range kept {
		i, _ := slices.BinarySearch(whole.answers, id)
		p.Answers = append(p.Answers, answers[i])
	}
	p.Stalled = p.Answers[len(p.Answers)-1]
	return p
}
