package bolt

import (
	"bytes"
	"maps"
	"slices"

	"github.com/google/btree"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// pending holds the changes that the file does not have yet.
type pending struct {
	values  map[string][]byte     // nil for a deleted key; they are later than dropped
	order   *btree.BTreeG[string] // the keys of values
	dropped spans                 // a generation other than zero hides the file's keys

	bytes     int    // of the changes
	pageBytes int    // what a save writes besides
	last      string // the key that was added last
	shuffled  bool   // the changes did not come in the order of their keys
	cleared   bool
}

func newPending() pending {
	return pending{values: map[string][]byte{}, order: btree.NewOrderedG[string](16), dropped: spans{{}}}
}

// clone returns a copy for reading.
func (p *pending) clone() pending {
	return pending{values: maps.Clone(p.values), order: p.order.Clone(), dropped: p.dropped}
}

// set sets key to value, which it keeps, or deletes key if value is nil. It reports whether the key was unchanged before.
func (p *pending) set(key, value []byte) (added bool) {
	name := string(key)
	old, again := p.values[name]
	p.values[name] = value
	p.bytes += len(value) - len(old)
	if again {
		return false
	}

	p.order.ReplaceOrInsert(name)
	p.bytes += len(name)
	p.shuffled = p.shuffled || name < p.last
	p.last = name
	return true
}

// drop deletes a range.
func (p *pending) drop(from, end []byte) {
	for batch := p.first(nil, from, end, false); len(batch) > 0; batch = p.first(batch[:0], from, end, false) {
		for _, c := range batch {
			p.order.Delete(string(c.name))
			delete(p.values, string(c.name))
		}
	}
	p.dropped = p.dropped.with(from, end, 1)
	p.bytes += len(from) + len(end) + pageBytes
}

// get returns the value of a key, or nil if it is deleted. If changed is false, the file decides.
func (p *pending) get(key []byte) (value []byte, changed bool) {
	if value, ok := p.values[string(key)]; ok {
		return value, true
	}
	return nil, p.dropped.generation(key) != 0
}

func (p *pending) eachDropped(drop func(from, end []byte)) {
	for i, s := range p.dropped {
		if from, end := p.dropped.clip(i, nil, lastKey); s.generation != 0 && bytes.Compare(from, end) < 0 {
			drop(from, end)
		}
	}
}

// batchMax is how many changes one descent of the tree yields.
const batchMax = 16

// first fills an empty batch with the changes that have the lowest keys in a range or, in reverse, the highest.
func (p *pending) first(batch []change, from, end []byte, reverse bool) []change {
	take := func(key string) bool {
		if reverse && key == string(end) {
			return true
		}
		if key < string(from) || key >= string(end) {
			return false
		}
		batch = append(batch, change{[]byte(key), p.values[key]})
		return len(batch) < batchMax
	}
	if reverse {
		p.order.DescendLessOrEqual(string(end), take)
	} else {
		p.order.AscendGreaterOrEqual(string(from), take)
	}
	return batch
}

// A scanner visits a range in one direction.
type scanner func(from, end []byte, visit func(key, value []byte) bool) error

// scan visits a range of the file, which saved reads in the given direction, with the changes applied.
func (p *pending) scan(saved scanner, from, end []byte, reverse bool, visit func(key, value []byte) bool) error {
	batch := p.first(nil, from, end, reverse)
	unvisited := batch
	more, direction := true, 1
	if reverse {
		direction = -1
	}
	// upto visits the changes up to key, or all of them if it is nil, and reports whether one of them replaces key.
	upto := func(key []byte) (replaced bool) {
		for more && len(unvisited) > 0 && (key == nil || direction*bytes.Compare(unvisited[0].name, key) <= 0) {
			next := unvisited[0]
			more, replaced = next.value == nil || visit(next.name, next.value), bytes.Equal(next.name, key)
			unvisited = unvisited[1:]
			if len(unvisited) > 0 || !more {
				continue
			}
			if reverse {
				batch = p.first(batch[:0], from, next.name, true)
			} else {
				batch = p.first(batch[:0], append(slices.Clip(next.name), 0), end, false)
			}
			unvisited = batch
		}
		return replaced
	}
	first, last := p.dropped.find(from), p.dropped.find(end)
	if reverse {
		first, last = last, first
	}
	for i := first; i != last+direction && more; i += direction {
		lower, upper := p.dropped.clip(i, from, end)
		if p.dropped[i].generation != 0 || bytes.Compare(lower, upper) >= 0 {
			continue
		}
		if err := saved(lower, upper, func(key, value []byte) bool {
			if !upto(key) && more {
				more = visit(key, value)
			}
			return more
		}); err != nil {
			return err
		}
	}
	upto(nil)
	return nil
}

// pendingView is a view of the file, and of the changes that it did not have yet.
type pendingView struct {
	kv.View
	pending pending
}

// Ascend implements kv.View.
func (v *pendingView) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	return v.pending.scan(v.View.Ascend, from, end, false, visit)
}
