package kv

import (
	"bytes"
	"fmt"
)

// Key expiry. Once its deadline is reached, a key no longer exists for any command or query. Its record is removed
// lazily: each command removes a few, earliest deadline first, so no command becomes slow because a million keys
// expired at once. Until the record is removed:
//
//   - find, scans and ranges skip it, and Len does not count it. Skipping a million such records takes about 60 ms.
//   - A command that writes the key removes the record first, and replies as if the key had not existed.
//   - It is part of the digest and of snapshots, because it determines which records are removed next.
//
// Expiry does not advance the revision, which counts commands. An expired key has version 0, and gets a higher version
// than before if it is written again.

// sweepKeys is how many expired keys a command removes at most.
const sweepKeys = 64

// expiry is a record's place in the order in which keys expire.
type expiry struct {
	deadline uint64
	key      []byte
}

func expiryLess(a, b expiry) bool {
	return a.deadline < b.deadline || a.deadline == b.deadline && bytes.Compare(a.key, b.key) < 0
}

// expired reports whether r's deadline has been reached.
func (m *Machine) expired(r *record) bool { return r.deadline != 0 && r.deadline <= m.time }

// deadline returns the deadline of a key that is given a time to live now.
func (m *Machine) deadline(ttl uint64) uint64 {
	if ttl == 0 {
		return 0
	}
	return m.time + ttl
}

func (m *Machine) list(r *record) {
	if r.deadline != 0 {
		m.expiring.ReplaceOrInsert(expiry{r.deadline, r.key})
	}
}

func (m *Machine) unlist(r *record) {
	if r.deadline != 0 {
		m.expiring.Delete(expiry{r.deadline, r.key})
	}
}

// setDeadline changes the deadline of a record that writable has returned.
func (m *Machine) setDeadline(w *record, deadline uint64) {
	if w.deadline != deadline {
		m.unlist(w)
		w.deadline = deadline
		m.list(w)
	}
}

// sweep removes a few keys that have expired.
func (m *Machine) sweep() {
	for range m.sweepMax {
		next, ok := m.expiring.Min()
		if !ok || next.deadline > m.time {
			return
		}
		m.expiring.DeleteMin()
		old := m.records.remove(next.key)
		if old == nil { // only an engine loses keys
			m.records.fail(fmt.Errorf("%w: key %q", ErrDamaged, next.key))
			return
		}
		m.keySum -= old.digest
		m.noteRemoved(old)
		m.events |= EventKeyExpired
		m.notify(old, GoneExpired)
	}
}

// expire answers OpExpire.
func (m *Machine) expire(c *Command) {
	r := m.find(c.Key)
	switch {
	case r == nil:
		m.reply.Status = StatusNotFound
	case !m.setExpiry(r, c.When, c.TTL):
		m.reply.Status, m.reply.Version, m.reply.Deadline = StatusConflict, r.version, r.deadline
		m.events |= EventConflict
	}
}

// setExpiry changes the time to live of r, which is nil for a missing key, and reports whether it did.
func (m *Machine) setExpiry(r *record, when ExpireWhen, ttl uint64) bool {
	if r == nil || !when.holds(r.deadline, m.deadline(ttl)) {
		return false
	}
	w := m.writable(r, r.key)
	if w != r {
		w.value = bytes.Clone(r.value)
	}
	m.setDeadline(w, m.deadline(ttl))
	m.seal(w)
	m.events |= EventDeadlineChanged
	return true
}

// holds reports whether a key with the deadline before may get the deadline after.
func (w ExpireWhen) holds(before, after uint64) bool {
	switch w {
	case ExpireIfNone:
		return before == 0
	case ExpireIfAny:
		return before != 0
	case ExpireIfLater: // subtracting 1 wraps "no deadline" (0) to the maximum
		return after-1 > before-1
	case ExpireIfSooner:
		return after-1 < before-1
	}
	return true
}

// Len returns the number of keys. Its cost is linear in the number of expired keys that have not been removed yet.
func (m *Machine) Len() int {
	n := m.records.len()
	m.expiring.Ascend(func(e expiry) bool {
		if e.deadline > m.time {
			return false
		}
		n--
		return true
	})
	return n
}

var passTime = AppendCommand(nil, &Command{Op: OpPassTime})

// Due implements replica.Timed. It returns the log time at which the next key expires, and a command that removes
// expired keys. The command is nil if no key has a deadline. The time is in the past while expired keys are waiting to
// be removed.
func (m *Machine) Due() (time uint64, command []byte) {
	next, ok := m.expiring.Min()
	if !ok {
		return 0, nil
	}
	return next.deadline, passTime
}
