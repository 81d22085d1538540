package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// Engine is an ordered map in which a Machine can store its keys instead of in memory; see NewOn. Package kvtest is its
// conformance test suite.
//
// An engine need not be durable or crash-safe, and never has to sync. The replica's log and snapshots are the durable
// state: at startup the machine clears the engine and fills it from the latest snapshot. A DurableEngine avoids that.
//
// Keys have 1 to EngineKeyBytesMax bytes and are ordered by bytes.Compare. Values have 1 to EngineValueBytesMax bytes.
// An engine must not retain the slices passed to it. After any method returns an error, the machine calls no method
// except Clear. The code that opened the engine is responsible for closing it.
//
// Only one goroutine uses an engine at a time, but other goroutines read and close its views concurrently.
type Engine interface {
	// Get returns the value of key, or nil if there is none. The caller retains the result and does not modify it, so
	// it must be a copy or memory that the engine never changes.
	Get(key []byte) ([]byte, error)
	Put(key, value []byte) error
	// Delete removes key. A missing key is not an error.
	Delete(key []byte) error
	// Clear removes all keys. It does not affect existing views.
	Clear() error
	// View returns a point-in-time view of the map. It blocks commands, so it should not copy all the data.
	View() (View, error)

	Ranger
	// Descend is like Ascend, but visits the same range in descending order.
	Descend(from, end []byte, visit func(key, value []byte) bool) error
}

// RangeDeleter is an Engine that can delete many keys at once. On any other engine, a machine deletes a range key by
// key, and applies no other command meanwhile.
type RangeDeleter interface {
	Engine
	// DeleteRange removes the keys in [from, end), whose bounds are as for Ascend. It does not affect existing views.
	// It blocks commands, so its time should not depend on the number of keys.
	DeleteRange(from, end []byte) error
}

// View is a read-only, point-in-time view of an Engine. An open view must not block operations on the engine.
type View interface {
	Ranger
	// Close releases the view. It is called once, whether or not the view was read, unless the process exits first.
	Close() error
}

// Ranger iterates over a range of keys.
type Ranger interface {
	// Ascend calls visit for each key in [from, end) in ascending order, until visit returns false. from is less than
	// end, and either may be one byte longer than EngineKeyBytesMax. visit does not call the engine, and does not
	// retain key or value.
	Ascend(from, end []byte, visit func(key, value []byte) bool) error
}

// The longest key and value that a Machine puts into an Engine.
const (
	EngineKeyBytesMax   = 1 + KeyBytesMax
	EngineValueBytesMax = 8 + 2*binary.MaxVarintLen64 + ValueBytesMax
)

// ErrDamaged means that an engine has lost data or returned corrupt data.
var ErrDamaged = errors.New("kv: the engine has lost or changed stored data")

// NewOn is like New, but returns a store that keeps its keys and values in e. It clears e, and nothing else may use e
// afterwards. Sessions, the keys that have a deadline, and a sparse index stay in memory. Replies, digests and
// snapshots are the same as without an engine.
//
// If the engine fails, so does the machine; see Err.
func NewOn(limits Limits, e Engine) *Machine {
	m := New(limits)
	m.records.engine = newEngineRecords(e)
	return m
}

// Err implements replica.Fallible. It returns a non-nil error if the machine is unusable because its engine failed or a
// Restore into the engine failed. The caller must then discard every result of Apply and Query since Err last returned
// nil. A successful Restore makes the machine usable again. A machine without an engine never fails.
func (m *Machine) Err() error { return m.records.failure() }

// engineRecords stores records in an Engine. Each key has a one-byte prefix, so that no key is empty and every range
// has an end:
//
//	'k' key  ->  u64(digest)  u(version)  u(deadline)  value
//
// A record that is read is a copy. Its digest is verified, so
// corruption never reaches a client. After an error, the map appears empty.
type engineRecords struct {
	engine  Engine
	err     error
	loading bool // the engine already has the records that are put
	durability
	leaves savedLeaves
	// Memory that is reused.
	key, value []byte
}

const engineKey = 'k'

func newEngineRecords(e Engine) *engineRecords {
	s := &engineRecords{engine: e}
	s.note(e.Clear())
	return s
}

func (s *engineRecords) note(err error) {
	if err != nil && s.err == nil {
		s.err = fmt.Errorf("kv: the engine has failed: %w", s.noteDamage(err))
	}
}

// noteDamage records damage for the next start, unless Resume itself is about to report it.
func (s *engineRecords) noteDamage(err error) error {
	if s.loading {
		return err
	}
	return noteDamage(s.durable, err)
}

// name returns the engine's key for a record. The result is valid until the next call.
func (s *engineRecords) name(key []byte) []byte {
	s.key = append(append(s.key[:0], engineKey), key...)
	return s.key
}

func (s *engineRecords) get(key []byte) *record {
	if s.err != nil {
		return nil
	}
	b, err := s.engine.Get(s.name(key))
	if err != nil || b == nil {
		s.note(err)
		return nil
	}
	r := new(record)
	if err := r.decode(bytes.Clone(key), b); err != nil {
		s.note(err)
		return nil
	}
	return r
}

// decode makes r the record that an engine has stored as b. It shares both slices.
func (r *record) decode(key, b []byte) error {
	if len(b) < 8 {
		return fmt.Errorf("%w: key %q", ErrDamaged, key)
	}
	d := decoder{b: b[8:]}
	*r = record{key: key, digest: binary.LittleEndian.Uint64(b), version: d.uvarint(),
		deadline: d.uvarint()}
	r.value = d.b
	if d.failed || recordDigest(r) != r.digest {
		return fmt.Errorf("%w: key %q", ErrDamaged, key)
	}
	return nil
}

// put stores r.
func (s *engineRecords) put(r *record) {
	if s.err != nil || s.loading {
		return
	}
	b := binary.LittleEndian.AppendUint64(s.value[:0], r.digest)
	b = binary.AppendUvarint(binary.AppendUvarint(b, r.version), r.deadline)
	s.value = append(b, r.value...)
	s.note(s.engine.Put(s.name(r.key), s.value))
}

func (s *engineRecords) remove(key []byte) {
	if s.err == nil {
		s.note(s.engine.Delete(s.name(key)))
	}
}

// drop removes the records of a range that is not empty.
func (s *engineRecords) drop(from, end []byte) {
	if e, ok := s.engine.(RangeDeleter); ok && s.err == nil {
		s.note(e.DeleteRange(engineRange(from, end)))
		return
	}
	s.scan(from, end, false, func(r *record) bool {
		s.remove(r.key)
		return s.err == nil
	})
}

// peek implements records.peek.
func (s *engineRecords) peek(from, end []byte, visit func(*record) bool) {
	if s.err == nil && below(from, end) {
		s.note(peekRecords(s.engine, from, end, visit))
	}
}

// peekRecords visits the records of a range without copying them. Each is valid only during its call to visit.
func peekRecords(in Ranger, from, end []byte, visit func(*record) bool) error {
	var r record
	var damage error
	lower, upper := engineRange(from, end)
	err := in.Ascend(lower, upper, func(key, value []byte) bool {
		damage = r.decode(key[1:], value)
		return damage == nil && visit(&r)
	})
	return cmp.Or(err, damage)
}

// A range is read in pages, which start small, so that a visitor may use the engine. These constants bound a page in
// records and in bytes.
const (
	pageRecordsMin = 16
	pageRecordsMax = 1024
	pageBytes      = 64 << 10
)

// scan visits copies of the records from from to before end, where an empty end is no bound. It reports whether visit
// has always returned true.
func (s *engineRecords) scan(from, end []byte, reverse bool, visit func(*record) bool) bool {
	lower, upper := engineRange(from, end)
	read := s.engine.Ascend
	if reverse {
		read = s.engine.Descend
	}
	for most, more := pageRecordsMin, true; more; most = min(4*most, pageRecordsMax) {
		var page []*record
		page, more = s.page(read, lower, upper, most)
		for _, r := range page {
			if !visit(r) {
				return false
			}
		}
		if more && reverse {
			upper = append(append(upper[:0], engineKey), page[len(page)-1].key...)
		} else if more {
			lower = append(append(lower[:1], page[len(page)-1].key...), 0)
		}
	}
	return true
}

// engineRange returns the bounds of a range as engine keys.
func engineRange(from, end []byte) (lower, upper []byte) {
	lower = append([]byte{engineKey}, from...)
	if len(end) == 0 {
		return lower, []byte{engineKey + 1}
	}
	return lower, append([]byte{engineKey}, end...)
}

// page returns up to most records from the start of a range, and whether there may be more.
func (s *engineRecords) page(visit func(from, end []byte, visit func(key, value []byte) bool) error, lower, upper []byte, most int) (page []*record, more bool) {
	if s.err != nil || bytes.Compare(lower, upper) >= 0 {
		return nil, false
	}
	size := 0
	var damage error
	err := visit(lower, upper, func(key, value []byte) bool {
		own := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
		r := new(record)
		if damage = r.decode(own[1:len(key):len(key)], own[len(key):]); damage != nil {
			return false
		}
		page = append(page, r)
		size += len(own)
		more = len(page) == most || size >= pageBytes
		return !more
	})
	s.note(errors.Join(err, damage))
	if s.err != nil {
		return nil, false
	}
	return page, more
}
