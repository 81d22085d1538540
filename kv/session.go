package kv

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/session"
)

// expireSessions runs before each command, so that sessions expire at the same entry on every replica.
func (m *Machine) expireSessions() {
	if m.table.Expire(session.Limits(m.limits), m.time) {
		m.events |= EventSessionExpired
	}
}

func (m *Machine) register() {
	if m.table.Register(session.Limits(m.limits), m.index, m.time) {
		m.events |= EventSessionEvicted
	}
	m.reply.Status, m.reply.Session = StatusOK, m.index
	m.events |= EventSessionRegistered
}

func (m *Machine) closeSession(id uint64) {
	if !m.table.Close(id) {
		m.reply.Status = StatusSessionUnknown
		m.events |= EventSessionUnknown
		return
	}
	m.reply.Status = StatusOK
	m.events |= EventSessionClosed
}

// applyInSession applies c unless its session has already seen it, and appends the encoded reply.
func (m *Machine) applyInSession(c *Command, reply []byte) []byte {
	request := session.Request{Session: c.Session, Serial: c.Serial, Fingerprint: c.Fingerprint}
	reply, outcome := m.table.Apply(session.Limits(m.limits), request, m.time, reply, func(reply []byte) []byte {
		m.execute(c)
		return AppendReply(reply, &m.reply)
	})
	if outcome.Gap {
		m.events |= EventSerialGap
	}
	if outcome.Evicted {
		m.events |= EventSessionEvicted
	}
	switch outcome.Verdict {
	case session.Executed:
		return reply
	case session.Repeated:
		m.events |= EventRetryAnswered
		return reply
	case session.Unknown:
		m.reply.Status = StatusSessionUnknown
		m.events |= EventSessionUnknown
	case session.Reused:
		m.reply.Status = StatusSerialReused
	case session.Old:
		m.reply.Status = StatusSerialOld
		m.events |= EventSerialOld
	}
	return AppendReply(reply, &m.reply)
}

// CheckInvariants returns an error if the recorded size of the sessions' cached replies differs from their actual size.
func (m *Machine) CheckInvariants() error {
	if err := m.table.CheckInvariants(); err != nil {
		return fmt.Errorf("kv: invariant broken: %w", err)
	}
	return nil
}
