package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A DurableEngine also holds the totals of each leaf, so that Resume need not read the records:
//
//	'l' start  ->  u64(checksum)  u64(sum)  u(n)  u(bytes)  u(deadlines)
//
// They are a cache. Their sums must add up to the digest in the header, and otherwise Resume reads every record, as
// after a build that does not maintain them. The records of a leaf are verified against its sum when they are first used.

const (
	engineLeaf = engineKey + 1
	// resumeVerifiedBytes is the size up to which Resume verifies all records, because that takes no time worth saving.
	resumeVerifiedBytes = 16 << 20
)

// savedLeaves is what an engine's totals lack.
type savedLeaves struct {
	current bool     // they are right except for changed; otherwise all must be replaced
	changed [][]byte // the starts of leaves that have changed, appeared or disappeared since the last save
	lazy    bool     // some leaves may be unverified
}

// noteChanged notes that the totals of l must be saved, or removed if l is gone by then.
func (s *records) noteChanged(l *leaf) {
	if e := s.engine; e != nil && e.leaves.current && !l.unsaved {
		l.unsaved, e.leaves.changed = true, append(e.leaves.changed, l.start)
	}
}

// saveLeaves brings the engine's totals up to date.
func (s *records) saveLeaves() {
	e := s.engine
	starts := e.leaves.changed
	if !e.leaves.current {
		e.note(e.engine.Ascend([]byte{engineLeaf}, []byte{engineLeaf + 1}, func(name, _ []byte) bool {
			starts = append(starts, bytes.Clone(name[1:]))
			return true
		}))
		s.leaves.Ascend(func(l *leaf) bool {
			starts = append(starts, l.start)
			return true
		})
	}
	slices.SortFunc(starts, bytes.Compare)
	for _, start := range slices.CompactFunc(starts, bytes.Equal) {
		name := append([]byte{engineLeaf}, start...)
		switch l := s.leafOf(start); {
		case e.err != nil || len(name) > EngineKeyBytesMax:
		case bytes.Equal(l.start, start):
			l.unsaved = false
			e.note(e.engine.Put(name, encodeLeaf(l)))
		default:
			e.note(e.engine.Delete(name))
		}
	}
	e.leaves.current, e.leaves.changed = true, nil
}

func encodeLeaf(l *leaf) []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 8, 32), l.sum)
	for _, n := range [...]uint64{uint64(l.n), l.bytes, uint64(l.deadlines)} {
		b = binary.AppendUvarint(b, n)
	}
	binary.LittleEndian.PutUint64(b, leafChecksum(l.start, b[8:]))
	return b
}

func leafChecksum(start, totals []byte) uint64 {
	return digest.Finish(digest.Bytes(digest.Bytes(engineLeaf, start), totals))
}

func decodeLeaf(b, start []byte) (t tally, ok bool) {
	if len(b) < 16 || binary.LittleEndian.Uint64(b) != leafChecksum(start, b[8:]) {
		return t, false
	}
	d := decoder{b: b[16:]}
	t = tally{sum: binary.LittleEndian.Uint64(b[8:]), n: int(d.uvarint()), bytes: d.uvarint(), deadlines: int(d.uvarint())}
	return t, !d.failed
}

// loadLeaves fills empty records from the engine's totals. It reads only the leaves with deadlines, which are kept in
// memory. The caller must compare the digest.
func (s *records) loadLeaves() error {
	var starts [][]byte
	var totals []tally
	e, ok := s.engine, false
	e.note(e.engine.Ascend([]byte{engineLeaf}, []byte{engineLeaf + 1}, func(name, value []byte) bool {
		var t tally
		t, ok = decodeLeaf(value, name[1:])
		if n := len(starts); (n == 0 && len(name) > 1) || (n > 0 && bytes.Compare(starts[n-1], name[1:]) >= 0) {
			ok = false
		}
		starts, totals = append(starts, bytes.Clone(name[1:])), append(totals, t)
		return ok
	}))
	if !ok || e.err != nil {
		return cmp.Or(e.err, fmt.Errorf("%w: the totals of its keys are missing or corrupt", ErrDamaged))
	}
	s.unlink(s.leaves.last())
	starts = append(starts, nil)
	for i, t := range totals {
		if t.deadlines == 0 {
			l := newLeaf(starts[i], starts[i+1], t)
			l.unverified = true
			s.link(l)
			continue
		}
		l := newLeaf(starts[i], starts[i+1], tally{})
		s.link(l)
		e.peek(l.start, l.end, func(r *record) bool {
			s.account(l, r.key, footprint{}, footprintOf(r))
			return true
		})
	}
	e.leaves = (savedLeaves{current: true, lazy: true})
	if s.total.bytes <= resumeVerifiedBytes {
		s.verifyRange(nil, nil)
		e.leaves.lazy = false
	}
	return e.err
}

// verifyRange makes sure that the records of a range have been verified since Resume, or that the machine has failed.
func (s *records) verifyRange(from, end []byte) {
	if s.engine.leaves.lazy {
		s.eachLeaf(from, end, s.verifyOnce)
	}
}

// verifyKey is like verifyRange, for one key.
func (s *records) verifyKey(key []byte) {
	if s.engine.leaves.lazy {
		s.verifyOnce(s.leafOf(key))
	}
}

func (s *records) verifyOnce(l *leaf) (ok bool) {
	if l.unverified && s.verify(l) != nil {
		s.damaged(l.start)
	}
	return s.engine.err == nil
}
