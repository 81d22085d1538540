package kv

import (
	"bytes"
	"slices"

	"github.com/google/btree"
)

// The key space is divided into leaves of up to a hundred or so records. Each leaf knows the totals and the deadlines
// of its records, also if an engine holds the records themselves. Counting, skipping or deleting a range therefore
// costs one step per leaf, and touches records only at the two ends of the range.
//
//	leaves    | "" to "c": 90 records | "c" to "k": 71 records | "k" to the end: 12 records |
//	due       the earliest deadline of each leaf, by time
//
// Where leaves begin depends on a replica's past, such as when it was last restored. It must never affect a reply, the
// digest or a snapshot.

// A leaf is split when it has more than leafRecords records, or several records with more than leafBytes.
const (
	leafRecords = 128
	leafBytes   = 512 << 10
)

// leaf covers the keys from start, inclusive, to end, exclusive. Only the machine that owns it may change it.
type leaf struct {
	owner *owner
	pack  // empty if an engine holds the records
	tally
	start, end []byte           // an empty end is no bound
	expiring   [clocks][]expiry // in order
	// lineage identifies the machine that may append to the pack's open chunk. Unlike owner, it outlasts a snapshot.
	lineage *owner
	// With a DurableEngine: its totals have changed since the last save; its records have not been verified since Resume.
	unsaved, unverified bool
}

func newLeaf(start, end []byte, t tally) *leaf {
	return &leaf{start: start, end: end, tally: t, pack: newPack(start, end)}
}

// tally holds the totals of some records, including expired ones.
type tally struct {
	n     int
	bytes uint64 // sum of record.size
	sum   uint64 // of their digests
	// deadlines counts the records that have one, and deadlineBytes the bytes of their keys.
	deadlines     int
	deadlineBytes uint64
}

func (t *tally) add(o tally) {
	*t = tally{t.n + o.n, t.bytes + o.bytes, t.sum + o.sum, t.deadlines + o.deadlines, t.deadlineBytes + o.deadlineBytes}
}

func (t *tally) subtract(o tally) {
	*t = tally{t.n - o.n, t.bytes - o.bytes, t.sum - o.sum, t.deadlines - o.deadlines, t.deadlineBytes - o.deadlineBytes}
}

// footprint is what one record contributes to its leaf. The zero value stands for no record.
type footprint struct {
	tally
	deadline uint64
}

// footprintOf returns the footprint of r, which may be nil.
func footprintOf(r *record) (f footprint) {
	if r == nil {
		return f
	}
	f = footprint{tally{n: 1, bytes: r.size(), sum: r.digest}, r.deadline}
	if r.deadline != 0 {
		f.deadlines, f.deadlineBytes = 1, uint64(len(r.key))
	}
	return f
}

// below reports whether key comes before end, where an empty end is no bound.
func below(key, end []byte) bool { return len(end) == 0 || bytes.Compare(key, end) < 0 }

// clip returns the part of a range that lies within l, and whether that is all of l.
func (l *leaf) clip(from, end []byte) (lower, upper []byte, whole bool) {
	lower, upper, whole = l.start, l.end, true
	if bytes.Compare(from, lower) > 0 {
		lower, whole = from, false
	}
	if len(end) != 0 && below(end, upper) {
		upper, whole = end, false
	}
	return lower, upper, whole
}

// between returns the slots of the in-memory records of l in a range that overlaps it.
func (l *leaf) between(from, end []byte) []slot {
	first, last := 0, len(l.slots)
	if bytes.Compare(from, l.start) > 0 {
		first, _ = l.search(from)
	}
	if len(end) != 0 && below(end, l.end) {
		last, _ = l.search(end)
	}
	return l.slots[first:max(first, last)]
}

// expired returns how many records of l have expired at now.
func (l *leaf) expired(now moment) (n int) {
	for clock := range clocks {
		n += l.expiredBy(clock, now)
	}
	return n
}

func (l *leaf) expiredBy(clock int, now moment) int {
	n, _ := slices.BinarySearchFunc(l.expiring[clock], now[clock], func(e expiry, now uint64) int {
		if e.deadline <= now {
			return -1
		}
		return 1
	})
	return n
}

// leafOf returns the leaf that covers key.
func (s *records) leafOf(key []byte) *leaf {
	if s.recent.leaf != nil && bytes.Equal(key, s.recent.key) {
		return s.recent.leaf
	}
	return s.leaves.floor(key, true)
}

// place is where a key is, or where it would be inserted.
type place struct {
	key   []byte
	leaf  *leaf
	at    int // in the leaf's slots
	found bool
}

// locate returns the place of key, which is valid until the next call or until the leaves change.
func (s *records) locate(key []byte) *place {
	p := &s.recent
	if p.leaf == nil || !bytes.Equal(key, p.key) {
		p.key, p.leaf = append(p.key[:0], key...), s.leaves.floor(key, true)
		p.at, p.found = p.leaf.search(key)
	}
	return p
}

// leafBefore returns the leaf that covers the keys just before end. An empty end is no bound.
func (s *records) leafBefore(end []byte) *leaf {
	if len(end) == 0 {
		return s.leaves.last()
	}
	return s.leaves.floor(end, false)
}

// eachLeaf visits the leaves that overlap a range in ascending order, until visit returns false.
func (s *records) eachLeaf(from, end []byte, visit func(*leaf) bool) {
	for below(from, end) {
		l := s.leafOf(from)
		if from = l.end; !visit(l) || len(from) == 0 {
			return
		}
	}
}

// own returns the leaf of p if it may be changed in place, and otherwise a copy that has taken its place.
func (s *records) own(p *place) *leaf {
	l := p.leaf
	if l.owner == s.owner {
		return l
	}
	w := *l
	w.owner, w.lineage, w.slots, w.chunks = s.owner, s.lineage, slices.Clone(l.slots), slices.Clone(l.chunks)
	if l.lineage != s.lineage {
		w.close()
	}
	for clock := range clocks {
		w.expiring[clock] = slices.Clone(l.expiring[clock])
	}
	s.leaves.put(&w, s.owner)
	p.leaf = &w
	return &w
}

// link adds a new leaf, and unlink removes one. Between them, the leaves must come to cover every key again.
func (s *records) link(l *leaf) {
	l.owner, l.lineage = s.owner, s.lineage
	s.noteChanged(l)
	s.leaves.put(l, s.owner)
	s.total.add(l.tally)
	for clock, list := range l.expiring {
		if len(list) > 0 {
			s.due[clock].ReplaceOrInsert(list[0])
		}
	}
}

func (s *records) unlink(l *leaf) {
	s.noteChanged(l)
	s.leaves.delete(l, s.owner)
	s.total.subtract(l.tally)
	for clock, list := range l.expiring {
		if len(list) > 0 {
			s.due[clock].Delete(list[0])
		}
	}
	s.recent.leaf = nil
}

// account updates l, which the machine owns, for a change of the record of key.
func (s *records) account(l *leaf, key []byte, was, is footprint) {
	change := is.tally
	change.subtract(was.tally)
	s.noteChanged(l)
	l.add(change)
	s.total.add(change)
	if was.deadline == is.deadline {
		return
	}
	if was.deadline != 0 {
		s.unlist(l, expiry{was.deadline, key})
	}
	if is.deadline != 0 {
		s.list(l, expiry{is.deadline, bytes.Clone(key)})
	}
}

func (s *records) list(l *leaf, e expiry) {
	clock := clockOf(e.deadline)
	list := l.expiring[clock]
	at, _ := slices.BinarySearchFunc(list, e, compareExpiry)
	if at == 0 {
		if len(list) > 0 {
			s.due[clock].Delete(list[0])
		}
		s.due[clock].ReplaceOrInsert(e)
	}
	l.expiring[clock] = slices.Insert(list, at, e)
}

func (s *records) unlist(l *leaf, e expiry) {
	clock := clockOf(e.deadline)
	at, found := slices.BinarySearchFunc(l.expiring[clock], e, compareExpiry)
	if !found { // only an engine returns a record that was never stored
		s.damaged(e.key)
		return
	}
	list := slices.Delete(l.expiring[clock], at, at+1)
	if len(list) == 0 {
		list = nil
	}
	l.expiring[clock] = list
	if at == 0 {
		s.due[clock].Delete(e)
		if len(list) > 0 {
			s.due[clock].ReplaceOrInsert(list[0])
		}
	}
}

// maybeSplit halves l if it is too large.
func (s *records) maybeSplit(l *leaf) {
	if l.n <= s.leafMax && (l.bytes <= leafBytes || l.n == 1) {
		return
	}
	l.prefetch()
	var first tally
	var middle []byte
	s.peek(l.start, l.end, func(r *record) bool {
		if first.n == l.n/2 {
			middle = bytes.Clone(r.key)
			return false
		}
		first.add(footprintOf(r).tally)
		return true
	})
	if len(middle) == 0 { // only an engine loses keys
		s.damaged(l.start)
		return
	}
	s.split(l, middle, first)
}

// splitAt makes a leaf begin at key, which is not empty.
func (s *records) splitAt(key []byte) {
	l := s.leafOf(key)
	if bytes.Equal(l.start, key) {
		return
	}
	var first tally
	s.peek(l.start, key, func(r *record) bool {
		first.add(footprintOf(r).tally)
		return true
	})
	s.split(l, bytes.Clone(key), first)
}

// split replaces l by two leaves, of which the second begins at middle. first is the tally of the records before it.
func (s *records) split(l *leaf, middle []byte, first tally) {
	a, b := newLeaf(l.start, middle, first), newLeaf(middle, l.end, l.tally)
	b.subtract(first)
	at, _ := l.search(middle)
	size := l.smallBytes(l.slots[:at])
	a.extend(&l.pack, l.slots[:at], size)
	b.extend(&l.pack, l.slots[at:], int(l.used)-size)
	for clock, list := range l.expiring {
		for _, e := range list {
			half := b
			if below(e.key, middle) {
				half = a
			}
			half.expiring[clock] = append(half.expiring[clock], e)
		}
	}
	s.unlink(l)
	s.link(a)
	s.link(b)
}

// maybeMerge joins l with its neighbours while they are small, so that deleting keys also frees their leaves.
func (s *records) maybeMerge(l *leaf) {
	for l != nil && l.n <= s.leafMax/4 {
		var both *leaf
		if len(l.end) != 0 {
			both = s.merge(l, s.leafOf(l.end))
		}
		if both == nil && len(l.start) != 0 {
			both = s.merge(s.leafBefore(l.start), l)
		}
		l = both
	}
}

// merge joins two adjacent leaves, or returns nil if the result would soon be split again.
func (s *records) merge(a, b *leaf) *leaf {
	if a.n != 0 && b.n != 0 && (a.n+b.n > s.leafMax/2 || a.bytes+b.bytes > leafBytes/2) {
		return nil
	}
	both := newLeaf(a.start, b.end, a.tally)
	both.add(b.tally)
	both.unverified = a.unverified || b.unverified
	both.extend(&a.pack, a.slots, int(a.used+b.used))
	both.extend(&b.pack, b.slots, int(b.used))
	for clock := range clocks {
		both.expiring[clock] = slices.Concat(a.expiring[clock], b.expiring[clock])
		slices.SortFunc(both.expiring[clock], compareExpiry)
	}
	s.unlink(a)
	s.unlink(b)
	s.link(both)
	return both
}

// treeDegree gives branches of up to 31 items, so copy-on-write copies little.
const treeDegree = 16

func newDue() *btree.BTreeG[expiry] {
	return btree.NewG(treeDegree, func(a, b expiry) bool { return compareExpiry(a, b) < 0 })
}
