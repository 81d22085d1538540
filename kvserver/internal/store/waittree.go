package store

import (
	"bytes"
	"cmp"
	"math/rand/v2"
)

// waitTree is one wait of a reader, and the root of an interval tree of further waits. Nil is the empty tree. Each
// operation takes logarithmic time, however the ranges overlap, and a search takes that for each result.
//
// The tree is a treap: a search tree by the start of the range, which stays balanced because it is also a heap by a
// pseudo-random priority.
type waitTree struct {
	reader   *Reader
	number   uint64 // orders the waits whose ranges have the same start
	priority uint64

	left, right *waitTree
	endMax      []byte // the highest end of a range in the tree; empty if one has no end
}

// newWait returns a tree of one wait. Each wait needs another number.
func newWait(r *Reader, number uint64) *waitTree {
	return &waitTree{reader: r, number: number, priority: rand.NewPCG(number, number).Uint64(), endMax: r.Within.End}
}

func (t *waitTree) before(other *waitTree) bool {
	return cmp.Or(bytes.Compare(t.reader.Within.Start, other.reader.Within.Start), cmp.Compare(t.number, other.number)) < 0
}

// add returns the tree with a new wait.
func (t *waitTree) add(wait *waitTree) *waitTree {
	before, after := t.split(wait)
	return before.join(wait).join(after)
}

// remove returns the tree without one of its waits.
func (t *waitTree) remove(wait *waitTree) *waitTree {
	switch {
	case t == wait:
		return t.left.join(t.right)
	case wait.before(t):
		return t.with(t.left.remove(wait), t.right)
	}
	return t.with(t.left, t.right.remove(wait))
}

// appendCovering appends the waits whose range has a key.
func (t *waitTree) appendCovering(found []*waitTree, key []byte) []*waitTree {
	if t == nil || !below(key, t.endMax) {
		return found
	}
	found = t.left.appendCovering(found, key)
	if bytes.Compare(key, t.reader.Within.Start) < 0 {
		return found
	}
	if below(key, t.reader.Within.End) {
		found = append(found, t)
	}
	return t.right.appendCovering(found, key)
}

// below reports whether a key is before the end of a range.
func below(key, end []byte) bool { return len(end) == 0 || bytes.Compare(key, end) < 0 }

// split divides the tree at a wait that is not in it.
func (t *waitTree) split(at *waitTree) (before, after *waitTree) {
	if t == nil {
		return nil, nil
	}
	if t.before(at) {
		before, after = t.right.split(at)
		return t.with(t.left, before), after
	}
	before, after = t.left.split(at)
	return before, t.with(after, t.right)
}

// join returns the union with a tree whose waits all come later.
func (t *waitTree) join(after *waitTree) *waitTree {
	switch {
	case t == nil || after == nil:
		return cmp.Or(t, after)
	case t.priority > after.priority:
		return t.with(t.left, t.right.join(after))
	}
	return after.with(t.join(after.left), after.right)
}

// with sets the children of the root, and returns it.
func (t *waitTree) with(left, right *waitTree) *waitTree {
	t.left, t.right = left, right
	t.endMax = t.reader.Within.End
	for _, child := range [...]*waitTree{left, right} {
		if child != nil && len(t.endMax) > 0 && (len(child.endMax) == 0 || bytes.Compare(child.endMax, t.endMax) > 0) {
			t.endMax = child.endMax
		}
	}
	return t
}
