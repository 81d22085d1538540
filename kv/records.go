package kv

import (
	"bytes"
	"fmt"

	"github.com/google/btree"
)

// records holds a machine's keys in order, either in the leaves themselves (see leaves.go and pack.go) or in an Engine.
// Either way it stores copies of the records that it is given, and returns copies.
type records struct {
	leaves  index // cover every key
	due     [clocks]*btree.BTreeG[expiry]
	total   tally
	engine  *engineRecords // nil: the records are in the leaves
	owner   *owner         // of the leaves that may be changed in place
	lineage *owner         // see leaf.lineage

	recent place // a command usually finds a key and then changes it
	// The first lent records of pool are in use by the current command.
	pool []*record
	lent int

	prefetched int // see prefetch

	leafMax int // leafRecords, except in tests
}

func newRecords() records {
	s := records{owner: new(owner), lineage: new(owner), leafMax: leafRecords}
	for clock := range clocks {
		s.due[clock] = newDue()
	}
	s.link(newLeaf(nil, nil, tally{}))
	return s
}

// poolMax is enough records for the longest scan.
const poolMax = ScanItemsMax + 1

// lend returns an empty record that is valid until reclaim.
func (s *records) lend() *record {
	if s.lent == poolMax {
		return new(record)
	}
	if s.lent == len(s.pool) {
		s.pool = append(s.pool, new(record))
	}
	s.lent++
	return s.pool[s.lent-1]
}

// reclaim takes back the records that lend, get, remove, ascend and descend have returned.
func (s *records) reclaim() {
	for _, r := range s.pool[:s.lent] {
		*r = record{}
	}
	s.lent = 0
}

func (s *records) len() int { return s.total.n }

// get returns the record of key, or nil.
func (s *records) get(key []byte) *record {
	if s.engine != nil {
		s.verifyKey(key)
		return s.engine.get(key)
	}
	p := s.locate(key)
	if !p.found {
		return nil
	}
	r := s.lend()
	p.leaf.read(p.leaf.slots[p.at], r)
	return r
}

// add adds a record whose key is greater than all others.
func (s *records) add(r *record) {
	if l := s.leaves.last(); l.n >= s.leafMax || (l.n > 0 && l.bytes+r.size() > leafBytes) {
		s.split(l, bytes.Clone(r.key), l.tally) // which need not read the engine, as halving would
	}
	s.put(r, footprint{})
}

// put stores a copy of w, which is complete. was is the footprint of the record that it replaces. Afterwards w no
// longer refers to the caller's value.
func (s *records) put(w *record, was footprint) {
	p := s.locate(w.key)
	l := s.own(p)
	if s.engine != nil {
		s.verifyOnce(l)
		s.engine.put(w)
		w.value = bytes.Clone(w.value)
	} else {
		l.put(p.at, p.found, w)
		p.found = true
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
	p := s.locate(key)
	l := s.own(p)
	if s.engine != nil {
		s.engine.remove(key)
	} else {
		l.remove(p.at)
		p.found = false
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
			all.add(footprintOf(r).tally)
			if !now.passed(r.deadline) {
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
	empty := newLeaf(doomed[0].start, doomed[len(doomed)-1].end, tally{})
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
		s.verifyRange(from, end)
		s.engine.peek(from, end, visit)
		return
	}
	var r record
	s.eachLeaf(from, end, func(l *leaf) bool { return l.each(l.between(from, end), &r, visit) })
}

// ascend visits the records of a range that have not expired at now. visit may keep them until reclaim.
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
	if s.engine != nil {
		lower, upper, _ := l.clip(from, end)
		return s.verifyOnce(l) && s.engine.scan(lower, upper, reverse, func(r *record) bool { return now.passed(r.deadline) || visit(r) })
	}
	within := l.between(from, end)
	var r record
	for i := range within {
		if reverse {
			i = len(within) - 1 - i
		}
		l.read(within[i], &r)
		if now.passed(r.deadline) {
			continue
		}
		kept := s.lend()
		*kept = r
		if !visit(kept) {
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

// clone returns an in-memory copy.
func (s *records) clone() records {
	if s.engine != nil {
		c := newRecords()
		s.verifyRange(nil, nil)
		s.engine.scan(nil, nil, false, func(r *record) bool {
			c.add(r)
			return true
		})
		return c
	}
	s.owner = new(owner)
	c := records{leaves: s.leaves, total: s.total, owner: new(owner), lineage: new(owner), leafMax: s.leafMax}
	for clock, due := range s.due {
		c.due[clock] = due.Clone()
	}
	return c
}

// recordsView is a point-in-time view of records.
type recordsView struct {
	leaves  index
	view    View          // nil: the records are in leaves
	durable DurableEngine // of view, or nil
	n       int
	err     error
}

// view returns a view of the current records.
func (s *records) view() (v recordsView) {
	if s.engine == nil {
		s.owner = new(owner)
		return recordsView{leaves: s.leaves, n: s.total.n}
	}
	v.err = s.engine.err
	if v.err == nil {
		v.n = s.total.n
		v.durable = s.engine.durable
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
	var r record
	v.leaves.Ascend(func(l *leaf) bool {
		l.prefetch()
		return l.each(l.slots, &r, visit)
	})
	return nil
}

func (v *recordsView) close() error {
	if v.view == nil {
		return nil
	}
	return v.view.Close()
}
