package search

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

// window is a short history in which only some answers of a longer one count. Package confirm defines it, and explains
// why a window without a linearization is a counterexample.
type window struct {
	ops []op
	// answers has the IDs in ops of the answers that count, in the order in which newWindow got them.
	answers []opID
}

// role says why a value matters in a window. The zero role means that it does not.
type role uint8

const (
	roleNeeded  role = 1 << iota // an answer needs it, directly or through compare-and-sets
	roleAvoided                  // a compare-and-set has failed to find it
)

// The writes that choose the initial value of a window precede all other operations.
const (
	initialCall   = -2
	initialReturn = -1
)

// newWindow returns the window of the given answers, which must be in call order. It omits the operations that cannot
// help to explain them.
func newWindow(ops []op, answers []opID) window {
	first, last := register.Span(ops, answers)
	for len(ops) > 0 && ops[len(ops)-1].Call > last {
		ops = ops[:len(ops)-1]
	}
	roles := findRoles(ops, answers, first)
	hasFailedCAS := slices.ContainsFunc(answers, func(id opID) bool { return ops[id].Differs })

	// Values without a role are interchangeable, and matter only to a failed compare-and-set.
	class := func(v value) value {
		if roles[v] == 0 {
			return register.None
		}
		return v
	}
	helps := func(from, to value) bool {
		if roles[to]&roleNeeded != 0 {
			return true
		}
		return hasFailedCAS && (from == register.None || roles[from]&roleAvoided != 0)
	}

	var w window
	isInitial := make([]bool, len(roles)+1) // by class, from None
	for i := range ops {
		o := &ops[i]
		if o.Return < first && o.Writes() && helps(register.None, o.To) && !isInitial[class(o.To)+1] {
			isInitial[class(o.To)+1] = true
			initial := op{Call: initialCall, Return: initialReturn, From: register.None, To: o.To, Optional: true}
			w.ops = append(w.ops, initial)
		}
	}

	copies := map[effect]int{}
	for i, o := range ops {
		if len(w.answers) < len(answers) && answers[len(w.answers)] == opID(i) {
			w.answers = append(w.answers, opID(len(w.ops)))
			w.ops = append(w.ops, o)
			continue
		}
		if o.Return < first || !o.Writes() || !helps(o.From, o.To) {
			continue
		}
		if o.Return == register.Never {
			// Each answer can use at most one timed-out operation with a given effect.
			e := effect{o.From, class(o.To)}
			copies[e]++
			if copies[e] > len(answers) {
				continue
			}
		}
		o.Optional = true
		w.ops = append(w.ops, o)
	}
	return w
}

// findRoles returns the role of each value in a window that begins at the time first.
func findRoles(ops []op, answers []opID, first int64) []role {
	comparedBefore := map[value][]value{} // by the value that a compare-and-set writes
	for i := range ops {
		o := &ops[i]
		if o.Return >= first && o.Needs() && o.Writes() {
			comparedBefore[o.To] = append(comparedBefore[o.To], o.From)
		}
	}

	roles := make([]role, register.ValueCount(ops))
	var queue []value
	for _, id := range answers {
		o := &ops[id]
		if o.Differs {
			roles[o.From] |= roleAvoided
		} else if o.Needs() {
			queue = append(queue, o.From)
		}
	}
	for i := 0; i < len(queue); i++ {
		v := queue[i]
		if roles[v]&roleNeeded == 0 {
			roles[v] |= roleNeeded
			queue = append(queue, comparedBefore[v]...)
		}
	}
	return roles
}
