package kv

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/google/btree"
)

// records holds a machine's keys in order, either in the leaves themselves (see leaves.go) or in an Engine. In memory,
// a record's owner changes it in place.
type records struct {
	leaves *btree.BTreeG[*leaf] // cover every key
	due    [clocks]*btree.BTreeG[expiry]
	total  tally
	engine *engineRecords // nil: the records are in the leaves
	owner  *owner         // of the leaves that may be changed in place

	// A command usually finds a key and then changes it. recent and at remember the leaf and the position in it.
	recent *leaf
	at     int
	probe  leaf // search key for leaves

	leafMax int // leafRecords, except in tests
}

func newRecords() records {
	s := records{leaves: btree.NewG(treeDegree, leafLess), owner: new(owner), leafMax: leafRecords}
	for clock := range clocks {
		s.due[clock] = newDue()
	}
	s.link(&leaf{})
	return s
}

func (s *records) len() int { return s.total.n }

// get returns the record of key, or nil.
func (s *records) get(key []byte) *record {
	if s.engine != nil {
		return s.engine.get(key)
	}
	l, found := s.leafOf(key), false
	if s.at, found = l.search(key); !found {
		return nil
	}
	return l.records[s.at]
}

// add adds a record whose key is greater than all others.
func (s *records) add(r *record) {
	if l := s.leafOf(r.key); l.n >= s.leafMax || l.n > 0 && l.bytes+r.size() > leafBytes {
		s.split(l, bytes.Clone(r.key), l.tally) // which need not read the engine, as halving would
	}
	s.put(r, footprint{})
}

// put stores w, which is complete. was is the footprint of the record that it replaces or, if w was changed in place,
// its own earlier one.
func (s *records) put(w *record, was footprint) {
	l := s.own(s.leafOf(w.key))
	if s.engine != nil {
		s.engine.put(w)
	} else if s.at >= len(l.records) || l.records[s.at] != w {
		if at, found := l.search(w.key); found {
			l.records[at] = w
		} else {
			l.records = slices.Insert(l.records, at, w)
		}
	}
	s.account(l, w.key, was, footprintOf(w))
	s.maybeSplit(l)
}

// remove removes key, and returns its record, or nil.
func (s *records) remove(key []byte) *record {
	old := s.get(key)
	if old == nil {
		return nil
	}
	l := s.own(s.leafOf(key))
	if s.engine != nil {
		s.engine.remove(key)
	} else {
		l.records = slices.Delete(l.records, s.at, s.at+1)
	}
	s.account(l, old.key, footprintOf(old), footprint{})
	s.maybeMerge(l)
	return old
}

// measure returns the totals of the records in a range, and how many of them have not expired at now.
func (s *records) measure(from, end []byte, now moment) (all tally, live int) {
	s.eachLeaf(from, end, func(l *leaf) bool {
		lower, upper, whole := l.clip(from, end)
		if whole {
			all.add(l.tally)
			live += l.n - l.expired(now)
			return true
		}
		s.peek(lower, upper, func(r *record) bool {
			if all.add(footprintOf(r).tally); !now.passed(r.deadline) {
				live++
			}
			return true
		})
		return true
	})
	return all, live
}

// drop removes all records in a range that is not empty.
func (s *records) drop(from, end []byte) {
	if len(from) != 0 {
		s.splitAt(from)
	}
	if len(end) != 0 {
		s.splitAt(end)
	}
	var doomed []*leaf
	s.eachLeaf(from, end, func(l *leaf) bool {
		doomed = append(doomed, l)
		return true
	})
	for _, l := range doomed {
		s.unlink(l)
	}
	empty := &leaf{start: doomed[0].start, end: doomed[len(doomed)-1].end}
	s.link(empty)
	s.maybeMerge(empty)
	if s.engine != nil {
		s.engine.drop(from, end)
	}
}

// peek visits all records from from, inclusive, to end, exclusive; an empty end is no bound. visit must not use s, and
// a record is valid only during its call.
func (s *records) peek(from, end []byte, visit func(*record) bool) {
	if s.engine != nil {
		s.engine.peek(from, end, visit)
		return
	}
	s.eachLeaf(from, end, func(l *leaf) bool {
		for _, r := range l.between(from, end) {
			if !visit(r) {
				return false
			}
		}
		return true
	})
}

// ascend visits the records of a range that have not expired at now. visit may keep them.
func (s *records) ascend(from, end []byte, now moment, visit func(*record) bool) {
	s.eachLeaf(from, end, func(l *leaf) bool { return s.visitLeaf(l, from, end, now, false, visit) })
}

// descend visits the same records in descending order.
func (s *records) descend(from, end []byte, now moment, visit func(*record) bool) {
	if !below(from, end) {
		return
	}
	l := s.leafBefore(end)
	for s.visitLeaf(l, from, end, now, true, visit) && bytes.Compare(from, l.start) < 0 {
		l = s.leafBefore(l.start)
	}
}

// visitLeaf does the part of ascend or descend that lies in l, and reports whether to continue.
func (s *records) visitLeaf(l *leaf, from, end []byte, now moment, reverse bool, visit func(*record) bool) bool {
	if l.expired(now) == l.n {
		return true
	}
	live := func(r *record) bool { return now.passed(r.deadline) || visit(r) }
	if s.engine != nil {
		lower, upper, _ := l.clip(from, end)
		return s.engine.scan(lower, upper, reverse, live)
	}
	within := l.between(from, end)
	for i := range within {
		if reverse {
			i = len(within) - 1 - i
		}
		if !live(within[i]) {
			return false
		}
	}
	return true
}

// expired returns how many records have expired at now.
func (s *records) expired(now moment) (n int) {
	for clock, due := range s.due {
		due.Ascend(func(e expiry) bool {
			if !now.passed(e.deadline) {
				return false
			}
			n += s.leafOf(e.key).expiredBy(clock, now)
			return true
		})
	}
	return n
}

// failure returns why the records cannot be used any more.
func (s *records) failure() error {
	if s.engine == nil {
		return nil
	}
	return s.engine.err
}

// fail marks the records as unusable. It has no effect if they are in memory.
func (s *records) fail(err error) {
	if s.engine != nil {
		s.engine.note(err)
	}
}

// damaged reports that the engine's content contradicts the leaves at key.
func (s *records) damaged(key []byte) { s.fail(fmt.Errorf("%w: key %q", ErrDamaged, key)) }

// clone returns an in-memory copy. The records themselves are shared, so the caller must ensure that no machine owns
// them any more.
func (s *records) clone() records {
	if s.engine != nil {
		c := newRecords()
		s.engine.scan(nil, nil, false, func(r *record) bool {
			c.add(r)
			return true
		})
		return c
	}
	s.owner = new(owner)
	c := records{leaves: s.leaves.Clone(), total: s.total, owner: new(owner), leafMax: s.leafMax}
	for clock, due := range s.due {
		c.due[clock] = due.Clone()
	}
	return c
}

// recordsView is a point-in-time view of records.
type recordsView struct {
	leaves *btree.BTreeG[*leaf]
	view   View // nil: the records are in leaves
	n      int
	err    error
}

// view returns a view of the current records. As with clone, no machine may own them any more.
func (s *records) view() (v recordsView) {
	if s.engine == nil {
		s.owner = new(owner)
		return recordsView{leaves: s.leaves.Clone(), n: s.total.n}
	}
	if v.err = s.engine.err; v.err == nil {
		v.n = s.total.n
		v.view, v.err = s.engine.engine.View()
		s.engine.note(v.err)
	}
	return v
}

// ascend visits all records. Each is valid only during its call to visit.
func (v *recordsView) ascend(visit func(*record) bool) error {
	if v.err != nil {
		return v.err
	}
	if v.view != nil {
		return peekRecords(v.view, nil, nil, visit)
	}
	v.leaves.Ascend(func(l *leaf) bool {
		return !slices.ContainsFunc(l.records, func(r *record) bool { return !visit(r) })
	})
	return nil
}

func (v *recordsView) close() error {
	if v.view == nil {
		return nil
	}
	return v.view.Close()
}
