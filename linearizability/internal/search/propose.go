package search

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

type (
	op    = register.Op
	opID  = register.ID
	value = register.Value
)

// noOp is the ID of no operation.
const noOp opID = -1

// Proposal is the unconfirmed result of a search.
type Proposal struct {
	// Linearizable reports whether Order is proposed as a linearization. It omits optional operations without effect.
	Linearizable bool
	Order        []register.ID

	// Answers, if there are any, are proposed as a counterexample. They are in call order. Minimal reports whether the
	// search has established that each of them is needed.
	Answers []register.ID
	Minimal bool

	// Stalled is the operation that the search could not get past, or -1.
	Stalled register.ID
	// Steps is the part of the budget that was spent.
	Steps uint64
}

const (
	// patienceSteps is how long the search may go without passing a new return before it counts as stalled. A wrong
	// choice among 50 operations in flight is usually corrected within a few hundred steps.
	patienceSteps = 2000

	// After each stall at one return, the search goes back twice as many returns as before, beginning with
	// retreatReturnsMin. After stallsPerRound stalls it begins again with the shortest distance.
	retreatReturnsMin = 8
	stallsPerRound    = 8

	// windowSteps is the unit of patience for the search in a window. Each stall may try two windows.
	windowSteps = patienceSteps / 2
)

// Propose searches a history. Only the work after a stall counts against stepsMax, so a history needs no larger budget
// for being long. The result depends only on ops and stepsMax. Propose reports the operation that it has reached to
// progress from time to time, unless that is nil.
func Propose(ops []register.Op, stepsMax uint64, progress func(register.ID)) Proposal {
	x := newIndex(ops)
	r := &refuter{index: x, stepsMax: stepsMax}
	stale := x.scan()
	if stale != nil {
		return r.minimize(stale, 0)
	}

	w := newWalk(x)
	w.progress = progress
	place := -1 // the return at which the search last stalled
	stalls := 0 // at that return
	for {
		switch w.run(patienceSteps) {
		case linearized:
			return Proposal{Linearizable: true, Order: w.linearization(), Stalled: noOp, Steps: r.steps}
		case exhausted:
			return r.refuteExhausted(w)
		}

		stalls++
		if w.deepest != place {
			place = w.deepest
			stalls = 0
		}
		r.steps += patienceSteps
		round := stalls / stallsPerRound
		scale := 1 << (stalls % stallsPerRound)

		// A stall means either an early wrong choice or a violation. Windows are tried in rounds 1, 2, 4, 8 and so on,
		// with a patience that grows in proportion, so that both explanations get a similar share of the steps.
		if bits.OnesCount(uint(round)) == 1 {
			effort := windowSteps * round
			answers := r.refute(w, 2*scale, effort)
			if answers != nil {
				return r.minimize(answers, effort)
			}
		}
		if r.steps >= stepsMax {
			return r.giveUp(w)
		}
		w.retreat(retreatReturnsMin * scale)
	}
}
