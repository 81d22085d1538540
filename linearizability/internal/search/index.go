package search

import (
	"cmp"
	"math"
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

// index is a history prepared for the search. It does not change after newIndex.
type index struct {
	given []op
	// ops are the given operations after mergeUnseen and boundSoleSources. Their values index the slice values.
	ops []op
	// byReturn lists the operations that return, in that order.
	byReturn []opID
	values   []valueIndex

	pools []pool
	// blindPools lists the pools of blind writes, in the order of their first calls.
	blindPools []poolID

	hasFailedCAS bool
}

// valueIndex lists the operations that concern one value. All lists are in call order.
type valueIndex struct {
	needs   []need // the answers that need the value
	sources []opID // the operations that write it and return

	poolsTo   []poolID // the pools that write it
	poolsFrom []poolID // the pools that need it

	// lastUse is the latest time at which an operation that needs the value can enter the search.
	lastUse int64
	// firstSeenBy is the given answer that first proves that the register has held the value, or noOp.
	firstSeenBy opID
}

// need is an answer that needs a value. Of it and all later ones for that value, mostUrgent returns first.
type need struct{ id, mostUrgent opID }

// pool holds timed-out operations with the same effect, in call order.
type pool struct {
	effect
	ids []opID
}

type effect struct{ from, to value }

type poolID int32

const noPool poolID = -1

// unseen stands for all values that no operation compares with.
const unseen = register.Absent + 1

func newIndex(given []op) *index {
	x := &index{given: given, ops: slices.Clone(given)}
	x.mergeUnseen()
	x.boundSoleSources()

	poolOf := map[effect]poolID{}
	x.byReturn = make([]opID, 0, len(given))
	for i := range x.ops {
		o := &x.ops[i]
		switch {
		case o.Optional && !o.Writes():
			// It can neither fail nor change anything, so it never enters the search.
			o.Return = register.Never
		case o.Return == register.Never:
			x.addToPool(opID(i), poolOf)
		default:
			x.addReturning(opID(i))
		}
	}

	for v := range x.values {
		needs := x.values[v].needs
		for i := len(needs) - 2; i >= 0; i-- {
			later := needs[i+1].mostUrgent
			if x.ops[later].Return < x.ops[needs[i].id].Return {
				needs[i].mostUrgent = later
			}
		}
	}
	slices.SortFunc(x.byReturn, func(a, b opID) int {
		return cmp.Or(cmp.Compare(x.ops[a].Return, x.ops[b].Return), cmp.Compare(a, b))
	})
	return x
}

// mergeUnseen renumbers the values.
//
// Rule: all values that no operation compares with are one value. No answer can tell them apart.
func (x *index) mergeUnseen() {
	numbers := map[value]value{register.Absent: register.Absent}
	next := unseen + 1
	for i := range x.ops {
		o := &x.ops[i]
		if o.From == register.None {
			continue
		}
		number, known := numbers[o.From]
		if !known {
			number = next
			numbers[o.From] = number
			next++
		}
		o.From = number
	}

	for i := range x.ops {
		o := &x.ops[i]
		if !o.Writes() {
			continue
		}
		number, known := numbers[o.To]
		switch {
		case !known:
			o.To = unseen
		case number == o.From:
			o.To = register.None // A compare-and-set that changes nothing is a read.
		default:
			o.To = number
		}
	}
	x.values = slices.Repeat([]valueIndex{{lastUse: math.MinInt64, firstSeenBy: noOp}}, int(next))
}

// boundSoleSources turns some timed-out operations into answers, and moves some returns forward.
//
// Rule: if an answer needs a value that only one operation writes, that operation took effect, and did so before the
// answer returned. Nothing else can explain the answer.
func (x *index) boundSoleSources() {
	sources := make([]int32, len(x.values))
	sources[register.Absent] = 1 // the initial state
	for i := range x.ops {
		o := &x.ops[i]
		if o.Writes() {
			sources[o.To]++
		}
		if o.Needs() && !o.Optional {
			x.noteSighting(o.From, opID(i))
		}
	}

	// In reverse order, a bound passes down a chain of compare-and-sets.
	for i := len(x.ops) - 1; i >= 0; i-- {
		o := &x.ops[i]
		if !o.Writes() || sources[o.To] != 1 {
			continue
		}
		seenBy := x.values[o.To].firstSeenBy
		if seenBy == noOp || x.given[seenBy].Return < o.Call {
			// The value was never seen, or was seen too early. The scan reports the latter.
			continue
		}
		o.Optional = false
		o.Return = min(o.Return, x.given[seenBy].Return)
		if o.Needs() {
			x.noteSighting(o.From, seenBy)
		}
	}
}

func (x *index) noteSighting(v value, by opID) {
	first := &x.values[v].firstSeenBy
	if *first == noOp || x.given[by].Return < x.given[*first].Return {
		*first = by
	}
}

// addToPool indexes a timed-out operation.
//
// Rule: timed-out operations with the same effect are used in call order, so the search only counts them. They have no
// deadline, and therefore an earlier one can stand in for a later one.
func (x *index) addToPool(id opID, poolOf map[effect]poolID) {
	o := &x.ops[id]
	e := effect{o.From, o.To}
	p, known := poolOf[e]
	if !known {
		p = poolID(len(x.pools))
		poolOf[e] = p
		x.pools = append(x.pools, pool{effect: e})
		x.values[o.To].poolsTo = append(x.values[o.To].poolsTo, p)
		if o.Blind() {
			x.blindPools = append(x.blindPools, p)
		} else {
			x.values[o.From].poolsFrom = append(x.values[o.From].poolsFrom, p)
			x.values[o.From].lastUse = register.Never
		}
	}
	x.pools[p].ids = append(x.pools[p].ids, id)
}

func (x *index) addReturning(id opID) {
	o := &x.ops[id]
	x.byReturn = append(x.byReturn, id)
	x.hasFailedCAS = x.hasFailedCAS || o.Differs
	if o.Writes() {
		x.values[o.To].sources = append(x.values[o.To].sources, id)
	}
	if !o.Needs() {
		return
	}
	v := &x.values[o.From]
	v.lastUse = max(v.lastUse, o.Call)
	if !o.Optional {
		v.needs = append(v.needs, need{id: id, mostUrgent: id})
	}
}

// appendEvidence appends the given answers that prove that the operation id took effect before its return in x.ops.
func (x *index) appendEvidence(answers []opID, id opID) []opID {
	if !x.given[id].Optional {
		answers = append(answers, id)
	}
	return x.appendSighting(answers, id)
}

// appendSighting appends the answer from which boundSoleSources has concluded something about id, if there is one.
func (x *index) appendSighting(answers []opID, id opID) []opID {
	o := &x.ops[id]
	if o.Optional == x.given[id].Optional && o.Return >= x.given[id].Return {
		return answers
	}
	return append(answers, x.values[o.To].firstSeenBy)
}
