package core

import (
	"fmt"
	"sort"
)

// raftLog is the part of the log that is in memory; stored.go describes the rest. An example:
//
//	index  term
//	   40     3   base       the last entry compacted away
//	   41     3              the first of entries
//	   42     3   applied    the state machine has applied up to here
//	   43     4
//	   44     4   applying   handed out to the state machine up to here
//	   45     4   commit     committed up to here
//	   46     6
//	   47     6   persisted  durable on this replica's disk up to here
//	   48     6   last       the end of the log
//
// What holds after every step:
//
//   - Indexes follow each other without a gap, and terms never decrease.
//   - base <= applied <= applying <= commit <= last, with two exceptions. While the state machine
//     restores a snapshot from the leader, applied may be less than base. While it replays
//     State.Evicted, applying may be too.
//   - base <= persisted <= last.
//   - persisted and commit are independent of each other: a quorum of other replicas may have
//     made an entry durable before this one has.
type raftLog struct {
	// base is the position before entries[0]: the last entry compacted away.
	base       EntryID
	baseDigest uint64
	baseTime   uint64
	// entries are those after the base. A committed entry stays in place until it is
	// compacted and applied, so the slice handed to the state machine stays valid.
	entries entryPages
	// end is the last entry, or the base when there is none.
	end logEnd
	// baseBytes is the total size of the entries up to the base, counted from startup.
	baseBytes uint64
	// acceptTerm is the term in which the log last changed. Within one such term the log only
	// grows; see LogMark.
	acceptTerm Term

	persistedIndex Index
	commitIndex    Index
	applyingIndex  Index // delivered to the state machine
	appliedIndex   Index
}

// logEnd is what the next entry continues from.
type logEnd struct {
	EntryID
	digest, time uint64
	bytes        uint64 // total size of the entries up to here, counted from startup
}

// newLog returns an empty log after base, whose digest and log time are known.
func newLog(base EntryID, digest, time uint64) raftLog {
	l := raftLog{base: base, baseDigest: digest, baseTime: time}
	l.findEnd()
	return l
}

func (l *raftLog) lastIndex() Index   { return l.end.Index }
func (l *raftLog) last() EntryID      { return l.end.EntryID }
func (l *raftLog) lastDigest() uint64 { return l.end.digest }
func (l *raftLog) lastTime() uint64   { return l.end.time }

// findEnd recomputes end.
func (l *raftLog) findEnd() {
	l.end = logEnd{l.base, l.baseDigest, l.baseTime, l.baseBytes}
	if e := l.entries.last(); e != nil {
		l.end = logEnd{e.EntryID, e.Digest, e.Time, l.entries.bytesTo(e.Index)}
	}
}

// bytesTo is the size of all entries up to i, which must be in the log or before it.
func (l *raftLog) bytesTo(i Index) uint64 {
	switch {
	case i >= l.end.Index:
		return l.end.bytes
	case i > l.base.Index:
		return l.entries.bytesTo(i)
	default:
		return l.baseBytes
	}
}

// unappliedBytes is the size of the entries after appliedIndex.
func (l *raftLog) unappliedBytes() uint64 { return l.bytesAfter(l.appliedIndex) }

// bytesAfter is the size of all entries after i, which must be in the log or before it.
func (l *raftLog) bytesAfter(i Index) uint64 { return l.end.bytes - l.bytesTo(i) }

func (l *raftLog) mark() LogMark { return LogMark{l.acceptTerm, l.lastIndex()} }

// at returns the entry at i, or nil if i is compacted or after the end.
func (l *raftLog) at(i Index) *Entry {
	if i <= l.base.Index || i > l.lastIndex() {
		return nil
	}
	return l.entries.at(i)
}

// position returns the term and digest at i, which are known from the base to the end.
func (l *raftLog) position(i Index) (term Term, chain uint64, ok bool) {
	switch i {
	case l.end.Index: // the common case
		return l.end.Term, l.end.digest, true
	case l.base.Index:
		return l.base.Term, l.baseDigest, true
	}
	if e := l.at(i); e != nil {
		return e.Term, e.Digest, true
	}
	return 0, 0, false
}

func (l *raftLog) matches(id EntryID) bool {
	term, _, ok := l.position(id.Index)
	return ok && term == id.Term
}

// page returns the entries from lo to hi, or as many of them as fit into bytesMax, but at
// least one if lo <= hi.
func (l *raftLog) page(lo, hi Index, bytesMax uint64) (entries []Entry, bytes uint64) {
	if lo > hi {
		return nil, 0
	}
	if entries, bytes = l.entries.newest(lo, hi); entries != nil && bytes <= bytesMax {
		return entries, bytes
	}
	before := l.bytesTo(lo - 1)
	if bytes = l.bytesTo(hi) - before; bytes > bytesMax {
		hi = max(lo, l.entries.fit(lo, hi, before+bytesMax))
		bytes = l.bytesTo(hi) - before
	}
	return l.entries.slice(lo, hi), bytes
}

// append appends the entries, each of which must follow the previous one, and notes term as the
// one in which they were accepted.
func (l *raftLog) append(entries []Entry, term Term) {
	if len(entries) == 0 {
		return
	}
	for len(entries) > 0 {
		e := &entries[0]
		if e.Index != l.end.Index+1 || e.Term < l.end.Term {
			panic(fmt.Sprintf("core: append of %v after %v", e.EntryID, l.last()))
		}
		n := 0
		n, l.end.bytes = l.entries.append(entries, l.end.bytes)
		e = &entries[n-1]
		l.end.EntryID, l.end.digest, l.end.time = e.EntryID, e.Digest, e.Time
		entries = entries[n:]
	}
	l.acceptTerm = term
}

// appendNew appends a new entry on the leader. It builds the entry in place to avoid a copy.
func (l *raftLog) appendNew(term Term, kind EntryKind, time uint64, data []byte) *Entry {
	page := l.entries.pageFor(l.end.Index + 1)
	n := len(page.entries)
	page.entries = page.entries[:n+1]
	e := &page.entries[n]
	e.Term, e.Index, e.Kind, e.Time, e.Data = term, l.end.Index+1, kind, time, data
	e.Digest = e.Chain(l.end.digest)
	l.end = logEnd{e.EntryID, e.Digest, time, l.end.bytes + e.Bytes()}
	page.bytes = append(page.bytes, l.end.bytes)
	l.acceptTerm = term
	return e
}

// truncate drops the entries from index from on, which must not be committed, and records term as the term of the
// change. It records the term even if this step appends nothing, so that late acknowledgements of the old tail do not
// count.
func (l *raftLog) truncate(from Index, term Term) {
	if from <= l.commitIndex {
		panic(fmt.Sprintf("core: truncation from %d with commit at %d", from, l.commitIndex))
	}
	l.entries.truncate(from)
	l.findEnd()
	l.acceptTerm = term
	l.persistedIndex = min(l.persistedIndex, from-1)
}

// tail returns the lowest index, at or after the base, such that the entries after it up to end fit in bytesMax.
func (l *raftLog) tail(end Index, bytesMax uint64) Index {
	bytes := l.bytesTo(end)
	n := sort.Search(int(end-l.base.Index), func(i int) bool { return bytes-l.bytesTo(l.base.Index+Index(i)) <= bytesMax })
	return l.base.Index + Index(n)
}

// compact drops the entries up to index to, which must be applied: their data is free to be
// collected.
func (l *raftLog) compact(to Index) {
	if to <= l.base.Index {
		return
	}
	e := l.at(to)
	if e == nil {
		panic(fmt.Sprintf("core: compaction up to %d of a log that ends at %d", to, l.lastIndex()))
	}
	l.baseBytes = l.bytesTo(to)
	l.base, l.baseDigest, l.baseTime = e.EntryID, e.Digest, e.Time
	l.entries.compact(to)
	l.persistedIndex = max(l.persistedIndex, to)
}

// reset drops everything and starts after the snapshot s, installed in term.
func (l *raftLog) reset(s *Snapshot, term Term) {
	l.base, l.baseDigest, l.baseTime = s.EntryID, s.Digest, s.Time
	l.entries = entryPages{}
	l.baseBytes = 0
	l.findEnd()
	l.acceptTerm = term
	l.persistedIndex = s.Index
}

// conflict returns the last position at or before id at which this log may match another log that contains id. Terms
// never decrease along a log, so local entries with a term above id's cannot match. Each use skips a whole term on one
// side or the other (paper §5.3). Nothing is known before the base, so the result there is id itself or the base.
func (l *raftLog) conflict(id EntryID) EntryID {
	if id.Index < l.base.Index {
		return id
	}
	n := int(min(id.Index, l.lastIndex()) - l.base.Index)
	n = sort.Search(n, func(i int) bool { return l.at(l.base.Index+1+Index(i)).Term > id.Term })
	i := l.base.Index + Index(n)
	term, _, _ := l.position(i)
	return EntryID{Term: term, Index: i}
}
