package kv

import (
	"bytes"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// removals are tombstones of the most recently deleted or expired keys. They decide ConditionAbsentSince: version 0
// alone cannot tell a key that never existed from one that was created and removed again.
//
// From cluster version 2 on they are replicated state. Before that, each replica keeps its own, for queries only.
type removals struct {
	// list is in order of removal. It is only appended to or replaced, so snapshots can share it.
	list []removal
	// floor is the highest version of a removed key that is no longer listed.
	floor uint64
	sum   uint64 // of the digests of list and ranges
	// ranges are the latest ranges that were dropped as a whole. Like list, it is only appended to or replaced.
	ranges []removedRange
}

type removedRange struct {
	KeyRange
	version uint64 // no key in the range had a higher one
}

// removedRangesMax bounds the ranges. The oldest one beyond it raises the floor.
const removedRangesMax = 16

type removal struct {
	key      uint64 // hash; a collision causes a conflict, never a missed one
	version  uint64 // that the key had
	revision uint64 // no earlier than version, and ascending in the list
}

// removalsMax bounds the list. When it is full, the older half is dropped.
const removalsMax = 16384

const digestRemoval = 0x72656d5f

func hashKey(key []byte) uint64 { return digest.Finish(digest.Bytes(digestRemoval, key)) }

func (r removal) digest() uint64 {
	return digest.Finish(digest.Word(digest.Word(r.key, r.version), r.revision))
}

func (s *removals) add(r removal) {
	s.list = append(s.list, r)
	s.sum += r.digest()
}

func (r *removedRange) digest() uint64 {
	return digest.Finish(digest.Bytes(digest.Bytes(digest.Word(digestRemoval, r.version), r.Start), r.End))
}

// addRange records that the keys of a range, none with a higher version than the given one, were deleted.
func (s *removals) addRange(from, end []byte, version uint64) {
	if len(s.ranges) == removedRangesMax {
		s.floor = max(s.floor, s.ranges[0].version)
		s.sum -= s.ranges[0].digest()
		s.ranges = s.ranges[1:]
	}
	r := removedRange{KeyRange{bytes.Clone(from), bytes.Clone(end)}, version}
	s.ranges = append(s.ranges, r)
	s.sum += r.digest()
}

// trim keeps the list within its bound. It must not run inside a transaction, which may still be undone.
func (s *removals) trim() {
	if len(s.list) < removalsMax {
		return
	}
	drop := len(s.list) - removalsMax/2
	for _, r := range s.list[:drop] {
		s.floor = max(s.floor, r.version)
		s.sum -= r.digest()
	}
	s.list = append(make([]removal, 0, removalsMax), s.list[drop:]...)
}

// reset forgets all removals up to a revision.
func (s *removals) reset(revision uint64) { *s = removals{floor: revision} }

// shared returns a copy that appending to either leaves unchanged.
func (s *removals) shared() removals {
	return removals{slices.Clip(s.list), s.floor, s.sum, slices.Clip(s.ranges)}
}

// noteRemoved records that r was deleted or has expired.
func (m *Machine) noteRemoved(r *record) {
	m.removals.add(removal{key: hashKey(r.key), version: r.version, revision: m.revision + 1})
	if !m.inTxn {
		m.removals.trim()
	}
}

// absentSince reports whether key does not exist, and provably was not written after revision.
func (m *Machine) absentSince(key []byte, revision uint64) bool {
	if r := m.records.get(key); r != nil && (!m.expired(r) || r.version > revision) {
		return false
	}
	if revision < m.removals.floor || revision > m.revision {
		return false
	}
	for i := range m.removals.ranges {
		if r := &m.removals.ranges[i]; r.version > revision && r.has(key) {
			return false
		}
	}
	hash := hashKey(key)
	for _, r := range slices.Backward(m.removals.list) {
		if r.revision <= revision {
			break
		}
		if r.key == hash && r.version > revision {
			return false
		}
	}
	return true
}

func (s *removals) write(w *blockWriter) {
	w.uvarint(s.floor)
	w.uvarint(uint64(len(s.list)))
	for _, r := range s.list {
		w.uint64(r.key)
		w.uvarint(r.version)
		w.uvarint(r.revision)
	}
}

func (s *removals) read(r *blockReader) {
	s.reset(r.uvarint())
	n := r.uvarint()
	if n > removalsMax {
		r.fail("%d removed keys are too many", n)
	}
	for ; n > 0 && r.err == nil; n-- {
		s.add(removal{key: r.uint64(), version: r.uvarint(), revision: r.uvarint()})
	}
}

func (s *removals) writeRanges(w *blockWriter) {
	w.uvarint(uint64(len(s.ranges)))
	for _, r := range s.ranges {
		w.bytes(r.Start)
		w.bytes(r.End)
		w.uvarint(r.version)
	}
}

func (s *removals) readRanges(r *blockReader) {
	n := r.uvarint()
	if n > removedRangesMax {
		r.fail("%d removed ranges are too many", n)
	}
	for ; n > 0 && r.err == nil; n-- {
		s.addRange(r.bytes(KeyBytesMax), r.bytes(KeyBytesMax), r.uvarint())
	}
}
