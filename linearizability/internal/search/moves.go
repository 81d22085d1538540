package search

import (
	"cmp"
	"slices"
	"sort"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

// move lets one operation take effect, or skips the due one.
type move struct {
	id   opID
	pool poolID // that id comes from, or noPool
	rank rank
}

// rank orders the moves from a position. It affects only the speed of the search. Moves that use up nothing of value
// come first. Timed-out operations come last, because any later answer may need them, and among those a blind write
// can explain more than a compare-and-set.
type rank uint8

const (
	rankDueCAS        rank = iota // the due operation is a compare-and-set that fits
	rankServing                   // it explains an answer in flight, and is unlikely to be of more use later
	rankSkip                      // the due operation is skipped
	rankDue                       // the due operation takes effect
	rankSource                    // it provides the value for the due operation
	rankPoolCASSource             // likewise, from a pool
	rankPoolWriteSource
	rankOther
	rankPoolCASOther
	rankPoolWriteOther
)

const (
	// blindPoolsMax is how many blind writes of unwanted values are tried to explain a failed compare-and-set. Unique
	// values give thousands of them, and nearly any one will do. This limit can make the search miss an order.
	blindPoolsMax = 8
	// After a retreat, one position in noiseOdds tries a random move first.
	noiseOdds = 8
)

// expand lists the moves from a frame, the most promising first.
func (w *walk) expand(f *frame) {
	w.steps++
	f.moves = f.moves[:0]
	f.tried = 0
	p := &f.position
	due := w.byReturn[p.next]
	wantsChange := w.markWanted(p)

	// A skip after other moves would equal a skip before them, with those moves delayed to a later return.
	if w.canSkip(p, due) && !p.moved {
		f.moves = append(f.moves, move{id: due, pool: noPool, rank: rankSkip})
	}
	for _, id := range p.pending {
		o := &w.ops[id]
		if !o.Writes() || !o.Accepts(p.value) {
			continue
		}
		isAnsweredCAS := o.Needs() && !o.Optional
		if id == due || isAnsweredCAS || wantsChange || w.isWanted(o.To) {
			w.offer(f, move{id: id, pool: noPool, rank: w.rankPending(p, id)})
		}
	}
	for _, v := range w.wanted {
		for _, pool := range w.values[v].poolsTo {
			w.offerPool(f, pool)
		}
	}
	if wantsChange {
		w.offerChanges(f)
	}

	w.sortMoves(f.moves, due)
	if w.noise != nil && len(f.moves) > 1 && w.noise.IntN(noiseOdds) == 0 {
		i := 1 + w.noise.IntN(len(f.moves)-1)
		f.moves[0], f.moves[i] = f.moves[i], f.moves[0]
	}
}

// markWanted finds the values that operations in flight need, directly or through timed-out compare-and-sets. It
// reports whether a failed compare-and-set is pending, which wants any other value than the current one.
//
// Rule: a write takes effect before it is due only if its value is wanted. Otherwise no operation in flight can observe
// it, so it can as well take effect later, hide, or, if it timed out, be omitted.
func (w *walk) markWanted(p *position) (wantsChange bool) {
	w.wanted = w.wanted[:0]
	for _, id := range p.pending {
		o := &w.ops[id]
		if o.Differs {
			wantsChange = true
		} else {
			w.want(o.From)
		}
	}
	for i := 0; i < len(w.wanted); i++ {
		for _, pool := range w.values[w.wanted[i]].poolsTo {
			if w.nextOf(p, pool) != noOp {
				w.want(w.pools[pool].from)
			}
		}
	}
	return wantsChange
}

func (w *walk) want(v value) {
	if v != register.None && !w.isWanted(v) {
		w.wantedAt[v] = w.steps
		w.wanted = append(w.wanted, v)
	}
}

func (w *walk) isWanted(v value) bool { return w.wantedAt[v] == w.steps }

// nextOf returns the first unused operation of a pool, or noOp if none has been called.
func (w *walk) nextOf(p *position, pool poolID) opID {
	unused := w.pools[pool].ids[w.used[pool]:]
	if len(unused) == 0 || unused[0] >= p.called {
		return noOp
	}
	return unused[0]
}

// canSkip reports whether the search can pass the return of id without a change to the register.
//
// Rule: a blind write can hide just before another blind write that took effect after its call. Its value is replaced
// at once, so no answer changes. The search therefore need not guess early which writes were never seen.
func (w *walk) canSkip(p *position, id opID) bool { return w.ops[id].Optional || w.canHide(p, id) }

func (w *walk) canHide(p *position, id opID) bool {
	return w.ops[id].Blind() && w.ops[id].Call <= p.blindTime
}

// offer adds a move, unless a better one has the same effect.
//
// Rule: of pending operations with the same effect, only the first to return is tried. If a linearization has another
// one here, swapping the two gives a linearization again.
func (w *walk) offer(f *frame, m move) {
	if w.wastes(&f.position, m.id) {
		return
	}
	o := &w.ops[m.id]
	for i, rival := range f.moves {
		r := &w.ops[rival.id]
		if rival.rank == rankSkip || r.From != o.From || r.To != o.To {
			continue
		}
		if r.Optional != o.Optional && m.pool == noPool {
			// An answer cannot swap with an operation that may be omitted and has a deadline of its own.
			continue
		}
		if o.Return < r.Return || m.id == w.byReturn[f.next] {
			f.moves[i] = m
		}
		return
	}
	f.moves = append(f.moves, m)
}

// wastes reports whether the operation id would undo a detour.
//
// Rule: after a move that served no answer, the next move is not a blind write, and does not return to a value of the
// detour. The same position can be reached without the detour, which leaves more operations for later.
func (w *walk) wastes(p *position, id opID) bool {
	o := &w.ops[id]
	if o.Blind() {
		return len(p.detour) > 0
	}
	return o.Optional && id != w.byReturn[p.next] && slices.Contains(p.detour, o.To)
}

// offerPool offers the next operation of a pool, and reports whether there is one that fits.
func (w *walk) offerPool(f *frame, pool poolID) bool {
	id := w.nextOf(&f.position, pool)
	if id == noOp || !w.ops[id].Accepts(f.value) {
		return false
	}
	w.offer(f, move{id: id, pool: pool, rank: w.rankPool(&f.position, id)})
	return true
}

// offerChanges offers timed-out operations that replace the current value by any other.
func (w *walk) offerChanges(f *frame) {
	for _, pool := range w.values[f.value].poolsFrom {
		w.offerPool(f, pool)
	}

	called := sort.Search(len(w.blindPools), func(i int) bool { return w.pools[w.blindPools[i]].ids[0] >= f.called })
	offered := 0
	for i := called - 1; i >= 0 && offered < blindPoolsMax; i-- {
		if w.offerPool(f, w.blindPools[i]) {
			offered++
		}
	}
}

func (w *walk) rankPending(p *position, id opID) rank {
	due := w.byReturn[p.next]
	o := &w.ops[id]
	isAnsweredCAS := o.Needs() && !o.Optional
	switch {
	case id == due && isAnsweredCAS:
		return rankDueCAS
	case isAnsweredCAS:
		return rankServing
	case w.isWanted(o.To) && w.hasNoLaterUse(p, o.To) && !w.canSkip(p, due):
		return rankServing
	case id == due && w.isWanted(o.To) && !o.Optional && o.To != p.value:
		return rankServing
	case id == due:
		return rankDue
	case w.enablesDue(p, id):
		return rankSource
	}
	return rankOther
}

func (w *walk) rankPool(p *position, id opID) rank {
	blind := w.ops[id].Blind()
	enables := w.enablesDue(p, id)
	switch {
	case enables && blind:
		return rankPoolWriteSource
	case enables:
		return rankPoolCASSource
	case blind:
		return rankPoolWriteOther
	}
	return rankPoolCASOther
}

// enablesDue reports whether the operation id changes the register to a value that the due operation is waiting for.
func (w *walk) enablesDue(p *position, id opID) bool {
	due := &w.ops[w.byReturn[p.next]]
	to := w.ops[id].To
	return due.From != register.None && to != p.value && due.Accepts(to)
}

// hasNoLaterUse reports whether every operation that needs the value v has been called.
func (w *walk) hasNoLaterUse(p *position, v value) bool { return w.values[v].lastUse <= w.now(p) }

// now returns the time of the due return.
func (w *walk) now(p *position) int64 { return w.ops[w.byReturn[p.next]].Return }

// sortMoves sorts by rank, and then by return. The due operation is the last of its rank, because it ends the choice.
func (w *walk) sortMoves(moves []move, due opID) {
	deadline := func(m move) int64 {
		if m.id == due {
			return register.Never
		}
		return w.ops[m.id].Return
	}
	slices.SortStableFunc(moves, func(a, b move) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(deadline(a), deadline(b)))
	})
}
