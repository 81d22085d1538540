package confirm

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

// model is a window as porcupine sees it. Porcupine orders the explicit operations, and the uncounted ones may take
// effect between any two of them.
type model struct {
	*window
	explicit  []register.Op // the answers and the counted operations, in the order of their returns
	uncounted []transition

	steps, stepsMax uint64
	exhausted       bool
}

// transition stands for all uncounted operations with the same effect.
type transition struct {
	from, to valueSet
	// calls is in ascending order. lastReturn[i] is the latest return of the operations up to calls[i].
	calls, lastReturn []int64
}

// state is what is known after some explicit operations have taken effect.
type state struct {
	values valueSet // the register holds one of these
	done   uint64   // a bit for each explicit operation
	since  int64    // their latest call, before which no further operation can take effect
}

// newModel returns a model that counts the operations in w.others for which counted is true.
func newModel(w *window, counted []bool, stepsMax uint64) *model {
	m := &model{window: w, explicit: slices.Clone(w.answers), stepsMax: stepsMax}
	transitionOf := map[[2]valueSet]int{}
	for k, o := range w.others {
		from := w.accepted(&o)
		to := w.set(o.To)
		if counted[k] {
			o.Optional = true
			o.Return = min(o.Return, w.end) // A later effect is the same as none.
			m.explicit = append(m.explicit, o)
			continue
		}

		i, known := transitionOf[[2]valueSet{from, to}]
		if !known {
			i = len(m.uncounted)
			transitionOf[[2]valueSet{from, to}] = i
			m.uncounted = append(m.uncounted, transition{from: from, to: to})
		}
		m.uncounted[i].add(&o)
	}
	slices.SortStableFunc(m.explicit, func(a, b register.Op) int { return cmp.Compare(a.Return, b.Return) })
	return m
}

func (t *transition) add(o *register.Op) {
	last := o.Return
	if n := len(t.lastReturn); n > 0 {
		last = max(last, t.lastReturn[n-1])
	}
	t.calls = append(t.calls, o.Call)
	t.lastReturn = append(t.lastReturn, last)
}

// overlaps reports whether one of the operations is in flight at some time from since to until.
func (t *transition) overlaps(since, until int64) bool {
	called := sort.Search(len(t.calls), func(i int) bool { return t.calls[i] > until })
	return called > 0 && t.lastReturn[called-1] >= since
}

// refutes reports whether porcupine has tried every order and found none.
func (m *model) refutes() bool {
	history := make([]porcupine.Operation, len(m.explicit))
	for i, o := range m.explicit {
		history[i] = porcupine.Operation{Input: i, Call: o.Call, Return: o.Return}
	}
	linearizable := porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return state{values: m.initial, since: math.MinInt64} },
		Step: func(s, input, _ any) (bool, any) {
			next := m.step(s.(state), input.(int))
			return next.values != 0, next
		},
		Hash: func(s any) uint64 { return digest.Finish(uint64(s.(state).values)) },
	}, history)
	return !linearizable && !m.exhausted
}

// step returns the state after the explicit operation i. It has no values if that operation cannot come next.
func (m *model) step(s state, i int) state {
	if m.steps == m.stepsMax {
		// Porcupine returns soon once every step fails.
		m.exhausted = true
		return state{}
	}
	m.steps++

	// Whatever precedes this operation also precedes the return of every explicit operation that remains.
	until := m.explicit[bits.TrailingZeros64(^s.done)].Return
	before := m.reachable(s.values, s.since, until)

	o := &m.explicit[i]
	after := before & m.accepted(o)
	if after != 0 && o.Writes() {
		after = m.set(o.To)
	}
	if o.Optional {
		after |= before
	}
	return state{values: after, done: s.done | 1<<i, since: max(s.since, o.Call)}
}

// reachable adds the values to which uncounted operations can lead between two times.
func (m *model) reachable(values valueSet, since, until int64) valueSet {
	for {
		known := values
		for i := range m.uncounted {
			t := &m.uncounted[i]
			if values&t.from != 0 && values&t.to == 0 && t.overlaps(since, until) {
				values |= t.to
			}
		}
		if values == known {
			return values
		}
	}
}
