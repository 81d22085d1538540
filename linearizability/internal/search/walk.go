package search

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
)

// walk is the depth-first search. This file has its stack, moves.go lists the moves from a position, and apply.go makes
// them.
type walk struct {
	*index

	// stack[:depth] is the current path. The frames beyond it are kept for their buffers.
	stack []*frame
	depth int
	// order lists the operations that have taken effect on the path, and used counts them by pool.
	order []placement
	used  []int

	// deadEnds holds the hashes of positions from which every move has failed.
	deadEnds map[uint64]struct{}

	// deepest is the furthest return that the search has reached, as an index of byReturn. starved is an answer whose
	// value was lost there, or noOp.
	deepest int
	starved opID

	steps    uint64
	progress func(opID)
	// noise varies the order of moves after a retreat. It is nil before the first one.
	noise *rand.Rand

	// wantedAt[v] equals steps if the value v is wanted at the position whose moves are being listed.
	wantedAt []uint64
	wanted   []value
	flushed  []opID
}

// position is a state of the search.
type position struct {
	next   int  // the index in byReturn of the return to get past; its operation is called the due one
	called opID // the operations before this one have been called
	value  value
	// pending lists the operations in flight that have not taken effect, except for those in pools.
	pending []opID
	// usedHash identifies the counts in walk.used.
	usedHash uint64

	// blindTime is when the last blind write took effect, and blindSlot is the place in the order just before it.
	blindTime int64
	blindSlot int

	// moved reports whether any operation has taken effect for the sake of this return.
	moved bool
	// detour lists the values that the register has held since the last move that served an answer. It is empty if
	// that was the last move.
	detour []value
}

// frame is a position on the stack.
type frame struct {
	position
	hash  uint64
	moves []move
	tried int

	// These undo the move that led here.
	orderLen int
	pool     poolID
}

// placement is an operation and its place in the linearization. Operations that take effect in turn get the odd slots,
// which leaves an even slot before each of them for hidden writes.
type placement struct {
	id   opID
	slot int
}

type outcome uint8

const (
	linearized outcome = iota
	exhausted          // every move has failed
	stalled
)

const (
	// depthMax bounds the stack. When it is full, the older half of the choices becomes final. A wrong choice shows
	// within a few lifetimes of an operation, which is far less than that.
	depthMax = 1 << 14
	// deadEndsMax bounds their memory to about 150 MB.
	deadEndsMax = 1 << 22
)

func newWalk(x *index) *walk {
	w := &walk{
		index:    x,
		order:    make([]placement, 0, len(x.byReturn)),
		used:     make([]int, len(x.pools)),
		deadEnds: map[uint64]struct{}{},
		starved:  noOp,
		wantedAt: make([]uint64, len(x.values)),
	}
	root := w.push(&position{blindTime: math.MinInt64})
	w.advance(&root.position)
	if root.next < len(w.byReturn) {
		w.expand(root)
	}
	return w
}

// run continues the search until it ends, or until it has taken patience steps without reaching a new return.
func (w *walk) run(patience int) outcome {
	left := patience
	for w.depth > 0 {
		top := w.stack[w.depth-1]
		switch {
		case top.next == len(w.byReturn):
			return linearized
		case top.tried == len(top.moves):
			w.rememberDeadEnd(top)
			w.pop()
			continue
		case left == 0:
			return stalled
		}

		deepest := w.deepest
		if w.try(top) {
			left--
		}
		if w.deepest > deepest {
			left = patience
		}
	}
	return exhausted
}

// try makes the next move from the top frame. It reports whether that has led to a position worth searching, which is
// then on top.
func (w *walk) try(top *frame) bool {
	m := top.moves[top.tried]
	top.tried++
	f := w.push(&top.position)
	if !w.apply(f, m) {
		w.pop()
		return false
	}

	w.advance(&f.position)
	if f.next == len(w.byReturn) {
		return true
	}
	f.hash = w.hash(&f.position)
	if _, dead := w.deadEnds[f.hash]; dead {
		w.pop()
		return false
	}

	w.expand(f)
	if w.depth == depthMax {
		w.commit()
	}
	return true
}

// push puts a copy of p on the stack.
func (w *walk) push(p *position) *frame {
	if w.depth == len(w.stack) {
		w.stack = append(w.stack, new(frame))
	}
	f := w.stack[w.depth]
	w.depth++

	pending := append(f.pending[:0], p.pending...)
	detour := append(f.detour[:0], p.detour...)
	*f = frame{position: *p, moves: f.moves[:0], orderLen: len(w.order), pool: noPool}
	f.pending = pending
	f.detour = detour
	return f
}

func (w *walk) pop() {
	w.depth--
	f := w.stack[w.depth]
	w.order = w.order[:f.orderLen]
	if f.pool != noPool {
		w.used[f.pool]--
	}
}

// commit makes the older half of the choices final.
func (w *walk) commit() {
	const half = depthMax / 2
	w.stack = slices.Concat(w.stack[half:], w.stack[:half])
	w.depth -= half
	clear(w.deadEnds)
	if w.progress != nil {
		w.progress(w.byReturn[w.deepest])
	}
}

// retreat goes back the given number of returns from the deepest one, and continues with a slightly different order of
// moves. Without it, the search would try all combinations of the later choices before it revised an early one.
func (w *walk) retreat(returns int) {
	if w.noise == nil {
		w.noise = rand.New(rand.NewPCG(1, 1))
	}
	for w.depth > 1 && w.stack[w.depth-1].next > w.deepest-returns {
		w.pop()
	}
	w.expand(w.stack[w.depth-1])
	if w.progress != nil {
		w.progress(w.byReturn[w.deepest])
	}
}

func (w *walk) rememberDeadEnd(f *frame) {
	if len(f.detour) > 0 {
		// Some moves were not offered here, and may succeed when the position is reached in another way.
		return
	}
	if len(w.deadEnds) == deadEndsMax {
		clear(w.deadEnds)
	}
	w.deadEnds[f.hash] = struct{}{}
}

// These tags keep the terms of a position's hash apart.
const (
	tagPending  = 1 << 60
	tagHideable = 2 << 60
	tagUsed     = 3 << 60
	tagMoved    = 4 << 60
)

// hash identifies everything about a position that decides whether the search can succeed from it.
func (w *walk) hash(p *position) uint64 {
	h := mix(uint64(p.next)<<32|uint64(p.value)) ^ p.usedHash
	for _, id := range p.pending {
		if w.canHide(p, id) {
			h ^= mix(tagHideable | uint64(id))
		} else {
			h ^= mix(tagPending | uint64(id))
		}
	}
	if p.moved {
		h ^= mix(tagMoved)
	}
	return h
}

// mix is the output function of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// linearization returns the order that a successful search has found.
func (w *walk) linearization() []opID {
	slices.SortFunc(w.order, func(a, b placement) int { return cmp.Compare(a.slot, b.slot) })
	ids := make([]opID, len(w.order))
	for i, p := range w.order {
		ids[i] = p.id
	}
	return ids
}
