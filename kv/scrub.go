package kv

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/session"
)

// One call of Scrub stops once it has verified scrubItems keys or sessions, or scrubBytes bytes.
const (
	scrubItems = 2048
	scrubBytes = 1 << 20
)

// A cursor of Scrub is scrubKeys and a key, or scrubSessions and u64(id).
const (
	scrubKeys     = 'k'
	scrubSessions = 's'
)

// Scrub implements replica.Scrubber. It verifies some keys or sessions against the digests that were computed when they
// were written.
func (m *Machine) Scrub(from []byte) (next []byte, err error) {
	if len(from) == 9 && from[0] == scrubSessions {
		return m.scrubSessions(binary.LittleEndian.Uint64(from[1:]))
	}
	items, size := 0, uint64(0)
	m.records.eachLeaf(from[min(len(from), 1):], nil, func(l *leaf) bool {
		err = m.records.verify(l)
		if len(l.end) == 0 {
			next = binary.LittleEndian.AppendUint64([]byte{scrubSessions}, 0)
		} else {
			next = append(append(next[:0], scrubKeys), l.end...)
		}
		items, size = items+l.n+1, size+l.bytes
		return err == nil && items < scrubItems && size < scrubBytes
	})
	if e := m.records.engine; err != nil && e != nil && e.err == nil { // otherwise the failure has been noted
		if !errors.Is(err, ErrDamaged) {
			err = fmt.Errorf("%w: %w", err, ErrDamaged)
		}
		err = e.noteDamage(err)
	}
	return next, err
}

// verify recomputes the sum of the digests in a leaf. Corruption in an engine is reported without making the machine
// unusable, so that the replica stays up and can be repaired.
func (s *records) verify(l *leaf) error {
	var sum uint64
	if s.engine == nil {
		s.peek(l.start, l.end, func(r *record) bool {
			sum += recordDigest(r)
			return true
		})
	} else if s.engine.err != nil {
		return s.engine.err
	} else if err := peekRecords(s.engine.engine, l.start, l.end, func(r *record) bool {
		sum += r.digest // which has just been verified
		return true
	}); err != nil {
		if !errors.Is(err, ErrDamaged) {
			s.fail(err)
		}
		return err
	}
	if sum != l.sum {
		return fmt.Errorf("kv: corrupt state: the keys from %q to %q do not match their digest", l.start, l.end)
	}
	if l.unverified { // a leaf in memory may be shared, and must not be written
		l.unverified = false
	}
	return nil
}

func (m *Machine) scrubSessions(from uint64) (next []byte, err error) {
	items, size := 0, 0
	m.table.AscendFrom(from, func(s *session.Session) bool {
		items++
		if items > scrubItems || size >= scrubBytes {
			next = binary.LittleEndian.AppendUint64([]byte{scrubSessions}, s.ID)
		} else {
			size += len(s.Reply)
			if !s.Intact() {
				err = fmt.Errorf("kv: corrupt state: session %d does not match its digest", s.ID)
			}
		}
		return next == nil && err == nil
	})
	return next, err
}
