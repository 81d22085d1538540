// Package confirm has porcupine check that some answers of a register's history contradict each other. It trusts
// nothing about the answers that it is given, and shares no rule with the search that proposes them.
//
// The window of the answers runs from their first call to their last return. In it,
//
//   - the answers take effect between their calls and returns;
//   - every other operation that overlaps the window takes effect between its call and return, or never;
//   - the register starts absent, or with the value of any write that returned before the window.
//
// A linearization of the history gives one of the window: drop everything up to the last write that returned before the
// window, and everything after the last answer. A window without a linearization therefore proves that the history has
// none.
//
// Porcupine cannot try the orders of all other operations, of which there may be thousands. The model that it gets is
// more permissive than the window in two ways, and a model that permits more keeps the proof valid:
//
//   - It tells only some values apart. A comparison with any other value may succeed on all of those.
//   - Only a few of the other operations are counted, that is, limited to one effect. The rest may take effect any
//     number of times, so that the model needs to know only which values they can reach.
//
// The choice of these values and operations decides whether a proof is found, but not whether it is valid.
package confirm

import (
	"cmp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

const (
	// explicitMax is how many answers and counted operations fit into state.done.
	explicitMax = 64
	// countedMax bounds the counted operations, each of which may double porcupine's work.
	countedMax = 20
)

// Contradiction reports whether porcupine finds, within stepsMax steps, that the window of the given answers has no
// linearization. It also returns the steps that it has used.
func Contradiction(ops []register.Op, answers []register.ID, stepsMax uint64) (confirmed bool, steps uint64) {
	if !areAnswers(ops, answers) {
		return false, 0
	}
	w := newWindow(ops, answers)

	// The first attempt counts no operation. Each further one also counts one more group.
	counted := make([]bool, len(w.others))
	room := min(countedMax, explicitMax-len(answers))
	groups := w.groups()
	for {
		m := newModel(w, counted, stepsMax-steps)
		confirmed = m.refutes()
		steps += m.steps

		groups = slices.DeleteFunc(groups, func(g group) bool { return len(g.members) > room })
		if confirmed || steps == stepsMax || len(groups) == 0 {
			return confirmed, steps
		}
		for _, i := range groups[0].members {
			counted[i] = true
		}
		room -= len(groups[0].members)
		groups = groups[1:]
	}
}

// areAnswers reports whether ids lists answers of the history, in call order and without repetition.
func areAnswers(ops []register.Op, ids []register.ID) bool {
	previous := register.ID(-1)
	for _, id := range ids {
		if id <= previous || int(id) >= len(ops) || ops[id].Optional {
			return false
		}
		previous = id
	}
	return len(ids) > 0 && len(ids) <= explicitMax
}

// valueSet has a bit for each value that the model tells apart, and the bit otherValues for all the rest.
type valueSet uint64

const (
	otherValues valueSet = 1
	allValues            = ^valueSet(0)
	// distinctMax is the number of bits besides otherValues.
	distinctMax = 63
)

// window is the part of a history that some answers span.
type window struct {
	answers []register.Op
	others  []register.Op // those that write, in call order
	end     int64
	initial valueSet

	// bit gives each value its bit in a valueSet. distance has, by bit, the number of compare-and-sets between the
	// value and an answer that compares with it.
	bit      []uint8
	distance []int
}

func newWindow(ops []register.Op, answers []register.ID) *window {
	begin, end := register.Span(ops, answers)
	w := &window{end: end}
	for i, o := range ops {
		if o.Call > end || o.Return < begin {
			continue
		}
		if _, listed := slices.BinarySearch(answers, register.ID(i)); listed {
			w.answers = append(w.answers, o)
		} else if o.Writes() {
			w.others = append(w.others, o)
		}
	}
	w.distinguish(register.ValueCount(ops))

	w.initial = w.set(register.Absent)
	for i := range ops {
		if ops[i].Return < begin && ops[i].Writes() {
			w.initial |= w.set(ops[i].To)
		}
	}
	return w
}

// distinguish gives a bit to the values that the answers compare with, then to those from which a compare-and-set leads
// to them, and so on.
func (w *window) distinguish(valueCount int) {
	w.bit = make([]uint8, valueCount)
	w.distance = []int{distinctMax} // otherValues is the farthest
	add := func(v register.Value, distance int) {
		if v != register.None && w.bit[v] == 0 && len(w.distance) <= distinctMax {
			w.bit[v] = uint8(len(w.distance))
			w.distance = append(w.distance, distance)
		}
	}

	for _, o := range w.answers {
		add(o.From, 0)
	}
	for distance := 0; slices.Contains(w.distance[1:], distance); distance++ {
		for _, o := range w.others {
			if w.distance[w.bit[o.To]] == distance {
				add(o.From, distance+1)
			}
		}
	}
}

func (w *window) set(v register.Value) valueSet { return 1 << w.bit[v] }

// accepted returns the values on which an operation may take effect.
func (w *window) accepted(o *register.Op) valueSet {
	switch {
	case o.From == register.None:
		return allValues
	case o.Differs:
		return ^w.set(o.From) | otherValues
	}
	return w.set(o.From)
}

// group holds the other operations that write one value, and either all timed out or all returned. A long window has
// too many of the latter to count, but they can take effect again only for a moment.
type group struct {
	members  []int // indexes of window.others
	distance int
}

// groups returns the groups in the order in which counting them is likely to complete a proof.
func (w *window) groups() []group {
	timedOut := make([]group, len(w.distance))
	returned := make([]group, len(w.distance))
	for i, o := range w.others {
		bit := w.bit[o.To]
		g := &returned[bit]
		if o.Return == register.Never {
			g = &timedOut[bit]
		}
		g.members = append(g.members, i)
		g.distance = w.distance[bit]
	}

	groups := slices.DeleteFunc(slices.Concat(timedOut, returned), func(g group) bool { return len(g.members) == 0 })
	slices.SortStableFunc(groups, func(a, b group) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(len(a.members), len(b.members)))
	})
	return groups
}
