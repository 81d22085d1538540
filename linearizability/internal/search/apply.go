package search

import (
	"cmp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

// apply makes a move in f, which is a copy of the position before it. It reports false if the result is a dead end.
func (w *walk) apply(f *frame, m move) bool {
	p := &f.position
	o := &w.ops[m.id]
	if m.rank == rankSkip {
		p.remove(m.id)
		if !o.Optional {
			w.order = append(w.order, placement{id: m.id, slot: p.blindSlot})
		}
		return !w.starves(p, o.To)
	}

	if m.pool == noPool {
		p.remove(m.id)
	} else {
		f.pool = m.pool
		w.used[m.pool]++
		p.usedHash ^= mix(tagUsed | uint64(m.id))
	}
	before := p.value
	served := m.id == w.byReturn[p.next] || (o.Needs() && !o.Optional)
	if o.Blind() {
		flushed := w.flush(p)
		served = served || flushed
		p.blindTime = w.now(p)
		p.blindSlot = 2 * len(w.order)
	}

	w.place(m.id)
	p.value = o.To
	p.moved = true
	observed := w.observe(p, 0)

	switch {
	case served || observed:
		p.detour = p.detour[:0]
	case len(p.detour) == 0 && !o.Blind():
		p.detour = append(p.detour, before, o.To)
	default:
		p.detour = append(p.detour, o.To)
	}
	return !w.starves(p, before)
}

func (p *position) remove(id opID) {
	i := slices.Index(p.pending, id)
	p.pending = slices.Delete(p.pending, i, i+1)
}

// place appends an operation to the order.
func (w *walk) place(id opID) {
	w.order = append(w.order, placement{id: id, slot: 2*len(w.order) + 1})
}

// advance passes the returns of the operations that have taken effect, and admits the calls up to the next return.
func (w *walk) advance(p *position) {
	for ; p.next < len(w.byReturn); p.next++ {
		now := w.now(p)
		old := len(p.pending)
		for ; int(p.called) < len(w.ops) && w.ops[p.called].Call <= now; p.called++ {
			if w.ops[p.called].Return != register.Never {
				p.pending = append(p.pending, p.called)
			}
		}
		w.observe(p, old)
		if slices.Contains(p.pending, w.byReturn[p.next]) {
			break
		}
		p.moved = false
		p.detour = p.detour[:0]
	}

	if p.next > w.deepest {
		w.deepest = p.next
		w.starved = noOp
	}
}

// observe places the operations in p.pending[from:] that only read and accept the current value. It reports whether
// there were any.
//
// Rule: a read or a failed compare-and-set that fits takes effect at once. It changes nothing, so moving it here from a
// later place in a linearization affects no other operation.
func (w *walk) observe(p *position, from int) bool {
	kept := p.pending[:from]
	for _, id := range p.pending[from:] {
		o := &w.ops[id]
		if !o.Writes() && o.Accepts(p.value) {
			w.place(id)
		} else {
			kept = append(kept, id)
		}
	}
	observed := len(kept) < len(p.pending)
	p.pending = kept
	return observed
}

// flush places pending writes ahead of a blind write that is about to take effect. It reports whether there were any.
//
// Rule: a blind write whose value only reads in flight still need takes effect before the next blind write, together
// with those reads. Its value is replaced at once, and no later operation can miss it. With unique values this leaves
// the search no choice. The rule does not hold if a compare-and-set has failed, because any write can explain that.
func (w *walk) flush(p *position) bool {
	if w.hasFailedCAS {
		return false
	}
	w.flushed = w.flushed[:0]
	for _, id := range p.pending {
		o := &w.ops[id]
		if o.Blind() && w.hasNoLaterUse(p, o.To) && !w.hasPendingCAS(p, o.To) {
			w.flushed = append(w.flushed, id)
		}
	}
	for _, id := range w.flushed {
		p.remove(id)
		w.place(id)
		p.value = w.ops[id].To
		w.observe(p, 0)
	}
	return len(w.flushed) > 0
}

func (w *walk) hasPendingCAS(p *position, from value) bool {
	return slices.ContainsFunc(p.pending, func(id opID) bool { return w.ops[id].From == from && w.ops[id].Writes() })
}

// starves reports whether losing the value v has made a position a dead end.
//
// Rule: a position fails if an answer needs a value that the register does not hold, and that no remaining operation
// can write before the answer returns. Without this rule, the search would find out only at that return.
func (w *walk) starves(p *position, v value) bool {
	if v == p.value {
		return false
	}
	if slices.ContainsFunc(p.pending, func(id opID) bool { return w.ops[id].To == v }) {
		return false
	}
	urgent := w.mostUrgentNeed(p, v)
	if urgent == noOp || w.hasSourceBy(p, v, w.ops[urgent].Return) {
		return false
	}

	if p.next == w.deepest && (w.starved == noOp || w.ops[urgent].Return > w.ops[w.starved].Return) {
		w.starved = urgent
	}
	return true
}

// mostUrgentNeed returns the first to return of the remaining answers that need the value v, or noOp.
func (w *walk) mostUrgentNeed(p *position, v value) opID {
	urgent := noOp
	needs := w.values[v].needs
	i, _ := slices.BinarySearchFunc(needs, p.called, func(n need, id opID) int { return cmp.Compare(n.id, id) })
	if i < len(needs) {
		urgent = needs[i].mostUrgent
	}
	for _, id := range p.pending {
		o := &w.ops[id]
		if o.From == v && o.Needs() && !o.Optional && (urgent == noOp || o.Return < w.ops[urgent].Return) {
			urgent = id
		}
	}
	return urgent
}

// hasSourceBy reports whether a future or timed-out operation can write the value v by the given time.
func (w *walk) hasSourceBy(p *position, v value, deadline int64) bool {
	sources := w.values[v].sources
	i, _ := slices.BinarySearch(sources, p.called)
	if i < len(sources) && w.ops[sources[i]].Call <= deadline {
		return true
	}
	for _, pool := range w.values[v].poolsTo {
		unused := w.pools[pool].ids[w.used[pool]:]
		if len(unused) > 0 && w.ops[unused[0]].Call <= deadline {
			return true
		}
	}
	return false
}
