package kv

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// index finds leaves by their first key. It is a copy-on-write B+tree of two levels, laid out so that a search touches
// few cache lines: it compares integers in one array, and loads a key only to break a tie.
//
// Copying the struct makes a snapshot of the tree, provided that the owner of its nodes changes nothing afterwards.
type index struct {
	root *node[*branch]
	n    int
}

type branch = node[*leaf]

// branchLeaves is the size beyond which a branch is halved. The root then has one item per 16,000 keys or so.
const branchLeaves = 256

// node is a list of items in the order of their keys. Only its owner may change it.
type node[T comparable] struct {
	// prefix is common to all keys but the first, which a search never compares. heads has the bytes that follow it.
	prefix []byte
	heads  []uint64
	items  []T
	keys   [][]byte
	owner  *owner
}

// headOf returns the first eight bytes of key as a number, with zeros where it is shorter. If a key comes before
// another, its head is not greater.
func headOf(key []byte) (head uint64) {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	for _, b := range key {
		head = head<<8 | uint64(b)
	}
	return head << (8 * (8 - len(key)))
}

// commonPrefix returns the number of bytes with which both a and b begin.
func commonPrefix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// floor returns the position of the last key that is less than key, or equal to it if orEqual is set. If there is none,
// it returns 0.
func (n *node[T]) floor(key []byte, orEqual bool) int {
	if !bytes.HasPrefix(key, n.prefix) {
		if bytes.Compare(key, n.prefix) < 0 {
			return 0
		}
		return len(n.keys) - 1
	}
	head, at := headOf(key[len(n.prefix):]), 1
	for left := len(n.heads) - 1; left > 0; left /= 2 { // without a branch to mispredict
		at += (left + 1) / 2 * less(n.heads[at+(left-1)/2], head)
	}
	if at == len(n.heads) || n.heads[at] != head {
		return at - 1
	}
	for end := len(n.heads); at < end; {
		mid := int(uint(at+end) / 2)
		order := 1
		if n.heads[mid] == head {
			order = bytes.Compare(n.keys[mid], key)
		}
		if order < 0 || (order == 0 && orEqual) {
			at = mid + 1
		} else {
			end = mid
		}
	}
	return at - 1
}

// less returns 1 if a is less than b, and otherwise 0.
func less(a, b uint64) int {
	_, borrow := bits.Sub64(a, b, 0)
	return int(borrow)
}

// slice returns a copy of the items from position from to before end.
func (n *node[T]) slice(from, end int, o *owner) *node[T] {
	return &node[T]{n.prefix, slices.Clone(n.heads[from:end]), slices.Clone(n.items[from:end]),
		slices.Clone(n.keys[from:end]), o}
}

// owned returns n if o may change it, and otherwise a copy.
func (n *node[T]) owned(o *owner) *node[T] {
	if n.owner == o {
		return n
	}
	return n.slice(0, len(n.items), o)
}

func (n *node[T]) insert(at int, key []byte, item T) {
	n.heads, n.items, n.keys = slices.Insert(n.heads, at, 0), slices.Insert(n.items, at, item), slices.Insert(n.keys, at, key)
	n.updateHeads(at)
}

func (n *node[T]) delete(at int) {
	n.heads, n.items, n.keys = slices.Delete(n.heads, at, at+1), slices.Delete(n.items, at, at+1), slices.Delete(n.keys, at, at+1)
	n.updateHeads(at)
}

// updateHeads restores the invariants of prefix and heads after a change at a position.
func (n *node[T]) updateHeads(at int) {
	if len(n.keys) < 2 {
		n.prefix = nil
		return
	}
	from, end := max(at, 1), min(at+2, len(n.keys))
	if prefix := n.keys[1][:commonPrefix(n.keys[1], n.keys[len(n.keys)-1])]; !bytes.Equal(prefix, n.prefix) {
		n.prefix, from, end = prefix, 1, len(n.keys)
	}
	for i := from; i < end; i++ {
		n.heads[i] = headOf(n.keys[i][len(n.prefix):])
	}
}

// Len returns the number of leaves.
func (x *index) Len() int { return x.n }

// Ascend visits the leaves in order, until visit returns false.
func (x *index) Ascend(visit func(*leaf) bool) {
	for _, b := range x.root.items {
		for _, l := range b.items {
			if !visit(l) {
				return
			}
		}
	}
}

// floor returns the last leaf that starts before key, or at key if orEqual is set.
func (x *index) floor(key []byte, orEqual bool) *leaf {
	b := x.root.items[x.root.floor(key, orEqual)]
	return b.items[b.floor(key, orEqual)]
}

func (x *index) last() *leaf {
	b := x.root.items[len(x.root.items)-1]
	return b.items[len(b.items)-1]
}

// ownBranch returns the branch for a key, which o may then change, and its position in the root.
func (x *index) ownBranch(key []byte, o *owner) (b *branch, at int) {
	x.root = x.root.owned(o)
	at = x.root.floor(key, true)
	b = x.root.items[at].owned(o)
	x.root.items[at] = b
	return b, at
}

// put adds l, or replaces the leaf with the same start.
func (x *index) put(l *leaf, o *owner) {
	if x.n == 0 {
		b := &branch{owner: o}
		b.insert(0, l.start, l)
		x.root, x.n = &node[*branch]{owner: o}, 1
		x.root.insert(0, l.start, b)
		return
	}
	b, inRoot := x.ownBranch(l.start, o)
	at := b.floor(l.start, true)
	switch bytes.Compare(b.keys[at], l.start) {
	case 0:
		b.items[at] = l
		return
	case -1:
		at++
	}
	b.insert(at, l.start, l)
	x.n++
	if n := len(b.items); n > branchLeaves {
		second := b.slice(n/2, n, o)
		*b = *b.slice(0, n/2, o)
		b.updateHeads(0)
		second.updateHeads(0)
		x.root.insert(inRoot+1, second.keys[0], second)
	}
	if at == 0 {
		x.renameBranch(inRoot)
	}
}

// delete removes l, which must be in the index.
func (x *index) delete(l *leaf, o *owner) {
	b, inRoot := x.ownBranch(l.start, o)
	at := b.floor(l.start, true)
	b.delete(at)
	x.n--
	if len(b.items) == 0 {
		x.root.delete(inRoot)
		return
	}
	if len(b.items) < cap(b.items)/4 {
		*b = *b.slice(0, len(b.items), o)
	}
	if at == 0 {
		x.renameBranch(inRoot)
	}
}

// renameBranch updates the root after the first leaf of a branch has changed.
func (x *index) renameBranch(at int) {
	x.root.keys[at] = x.root.items[at].keys[0]
	x.root.updateHeads(at)
}
