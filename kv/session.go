package kv

import (
	"bytes"
	"fmt"

	"github.com/google/btree"
)

// session is the entry of one client in the table. Only the machine that owns it may change it,
// in place.
type session struct {
	id     uint64 // index of the entry that registered it
	serial uint64 // the last applied; 0: none yet
	active uint64 // log time of its last command, even a refused one, ticks
	reply  []byte // encoded reply to serial; empty exactly if serial is 0
	digest uint64 // sessionDigest of the four above
	listed uint64 // its time in sessionTable.byActive: active, or earlier
	owner  *owner

	fingerprint uint64 // Command.Fingerprint of serial, which digest covers too
}

// sessionTable has every session in two orders. byActive serves to find the least recently
// active session. Keeping it exact would cost each command two changes to a tree, so its times
// may be out of date: they are never later than the true ones, and are corrected when they come
// to the front. This does not affect which session is found.
type sessionTable struct {
	byID     *btree.BTreeG[*session]
	byActive *btree.BTreeG[listing]
	bytes    uint64 // of all replies
	sum      uint64 // of the sessions' digests
	probe    session
}

// listing is a session's place in the order of eviction: by log time of the last activity, then
// by id.
type listing struct {
	active uint64
	id     uint64
}

func sessionLess(a, b *session) bool { return a.id < b.id }

func listingLess(a, b listing) bool {
	return a.active < b.active || a.active == b.active && a.id < b.id
}

func newSessionTable() sessionTable {
	return sessionTable{
		byID:     btree.NewG(treeDegree, sessionLess),
		byActive: btree.NewG(treeDegree, listingLess),
	}
}

// clone shares the sessions: the caller must make sure that no machine owns them any more.
func (t *sessionTable) clone() sessionTable {
	return sessionTable{byID: t.byID.Clone(), byActive: t.byActive.Clone(), bytes: t.bytes, sum: t.sum}
}

// find returns the session with that id, or nil.
func (t *sessionTable) find(id uint64) *session {
	t.probe.id = id
	s, _ := t.byID.Get(&t.probe)
	return s
}

// add adds a session that is complete except for digest and listed.
func (t *sessionTable) add(s *session) {
	s.listed = s.active
	s.digest = sessionDigest(s)
	t.byID.ReplaceOrInsert(s)
	t.byActive.ReplaceOrInsert(listing{s.active, s.id})
	t.bytes += uint64(len(s.reply))
	t.sum += s.digest
}

func (t *sessionTable) remove(s *session) {
	t.byID.Delete(s)
	t.byActive.Delete(listing{s.listed, s.id})
	t.bytes -= uint64(len(s.reply))
	t.sum -= s.digest
}

// writable returns s if o owns it, and otherwise a copy that o owns and that replaces s in the
// table.
func (t *sessionTable) writable(s *session, o *owner) *session {
	if s.owner == o {
		return s
	}
	w := *s
	w.owner = o
	w.reply = bytes.Clone(s.reply)
	t.byID.ReplaceOrInsert(&w)
	return &w
}

// oldest returns the least recently active session, or nil if there is none.
func (t *sessionTable) oldest(o *owner) *session {
	for {
		l, ok := t.byActive.Min()
		if !ok {
			return nil
		}
		s := t.find(l.id)
		if s.active == l.active {
			return s
		}
		t.byActive.DeleteMin()
		s = t.writable(s, o)
		s.listed = s.active
		t.byActive.ReplaceOrInsert(listing{s.active, s.id})
	}
}

// expireSessions removes the sessions that had no command for more than SessionTicks. It runs
// before each command, so that sessions expire at the same entry on every replica.
func (m *Machine) expireSessions() {
	for {
		l, ok := m.table.byActive.Min()
		if !ok || m.time-l.active <= m.limits.SessionTicks {
			return // nearly always: the true time is no earlier than the listed one
		}
		s := m.table.oldest(m.owner)
		if m.time-s.active <= m.limits.SessionTicks {
			return
		}
		m.table.remove(s)
		m.events |= EventSessionExpired
	}
}

func (m *Machine) register() {
	for uint64(m.table.byID.Len()) >= m.limits.SessionsMax {
		m.table.remove(m.table.oldest(m.owner))
		m.events |= EventSessionEvicted
	}
	m.table.add(&session{id: m.index, active: m.time, owner: m.owner})
	m.reply.Status, m.reply.Session = StatusOK, m.index
	m.events |= EventSessionRegistered
}

func (m *Machine) closeSession(id uint64) {
	s := m.table.find(id)
	if s == nil {
		m.reply.Status = StatusSessionUnknown
		m.events |= EventSessionUnknown
		return
	}
	m.table.remove(s)
	m.reply.Status = StatusOK
	m.events |= EventSessionClosed
}

// applyInSession applies c unless its session has already seen it, and appends the encoded
// reply. The reply is kept whatever its status: a retry of a command that failed gets the same
// failure.
func (m *Machine) applyInSession(c *Command, reply []byte) []byte {
	t := &m.table
	s := t.find(c.Session)
	if s == nil {
		m.reply.Status = StatusSessionUnknown
		m.events |= EventSessionUnknown
		return AppendReply(reply, &m.reply)
	}
	s = t.writable(s, m.owner)
	t.sum -= s.digest
	s.active = m.time
	switch {
	case c.Serial > s.serial:
		if c.Serial > s.serial+1 {
			m.events |= EventSerialGap
		}
		m.execute(c)
		start := len(reply)
		reply = AppendReply(reply, &m.reply)
		t.bytes += uint64(len(reply)-start) - uint64(len(s.reply))
		s.reply = refill(s.reply, reply[start:])
		s.serial = c.Serial
		s.fingerprint = c.Fingerprint
		if t.bytes > m.limits.SessionBytesMax {
			m.evictForBytes(s)
		}
	case c.Serial == s.serial && c.Fingerprint != s.fingerprint && c.Fingerprint != 0 && s.fingerprint != 0:
		m.reply.Status = StatusSerialReused
		reply = AppendReply(reply, &m.reply)
	case c.Serial == s.serial:
		reply = append(reply, s.reply...)
		m.events |= EventRetryAnswered
	default:
		m.reply.Status = StatusSerialOld
		m.events |= EventSerialOld
		reply = AppendReply(reply, &m.reply)
	}
	s.digest = sessionDigest(s)
	t.sum += s.digest
	return reply
}

// evictForBytes evicts the least recently active sessions until the replies fit, but never
// keep, which has just been answered.
func (m *Machine) evictForBytes(keep *session) {
	t := &m.table
	t.byActive.Delete(listing{keep.listed, keep.id})
	for t.bytes > m.limits.SessionBytesMax {
		s := t.oldest(m.owner)
		if s == nil {
			break
		}
		t.remove(s)
		m.events |= EventSessionEvicted
	}
	keep.listed = keep.active
	t.byActive.ReplaceOrInsert(listing{keep.active, keep.id})
}

// CheckInvariants returns an error if the recorded size of the sessions' cached replies differs from their actual size.
func (m *Machine) CheckInvariants() error {
	size := uint64(0)
	m.table.byID.Ascend(func(s *session) bool {
		size += uint64(len(s.reply))
		return true
	})
	if size != m.table.bytes {
		return fmt.Errorf("kv: invariant broken: sessions keep replies of %d bytes, but it counts %d", size, m.table.bytes)
	}
	return nil
}
