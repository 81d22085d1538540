package kv

import (
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/session"
)

// The digest of the state is built from sums, so that each write can update it: the sum over
// all keys of a digest of key, version, deadline and value, and the sum over all sessions of a digest of
// everything that a snapshot contains of them. A sum does not depend on the order of its terms.
//
// It covers everything that decides later replies, including the revision, the log time and the
// limits. It does not cover Index, so a command that changes nothing leaves the digest as it
// was, apart from the log time.

const (
	digestRecord   = 0x6b65795f
	digestDeadline = 0x6b65795e
	digestState    = 0x6b765f31
)

// recordDigest hashes a record. For a key without a deadline, it matches the digests in format 1 snapshots.
func recordDigest(r *record) uint64 {
	h := digest.Word(digestRecord, r.version)
	if r.deadline != 0 {
		h = digest.Word(digest.Word(digestDeadline, r.version), r.deadline)
	}
	h = digest.Bytes(h, r.key)
	return digest.Finish(digest.Bytes(h, r.value))
}

func stateDigest(l Limits, time, revision, keySum, sessionSum uint64) uint64 {
	h := digest.Word(digestState, l.SessionsMax)
	h = digest.Word(h, l.SessionBytesMax)
	h = digest.Word(h, l.SessionTicks)
	h = digest.Word(h, time)
	h = digest.Word(h, revision)
	h = digest.Word(h, keySum)
	return digest.Finish(digest.Word(h, sessionSum))
}

// versionDigest covers the state that cluster versions 2 and 3 add. It is a term of the sum over sessions, and zero at
// version 1.
func (m *Machine) versionDigest() uint64 {
	if m.version == versionFirst {
		return 0
	}
	h := digest.Word(digest.Word(digestState, uint64(m.version)), m.history)
	h = digest.Word(digest.Word(h, m.epoch), m.removals.floor)
	if m.version >= versionBounded {
		h = digest.Word(h, m.clock)
	}
	return digest.Finish(digest.Word(h, m.removals.sum))
}

// Digest returns a hash of the whole state. It is maintained incrementally, and is equal on replicas that have applied
// the same entries.
func (m *Machine) Digest() uint64 {
	return stateDigest(m.limits, m.time, m.revision, m.records.total.sum, m.table.Sum()+m.versionDigest())
}

// DigestFull recomputes Digest from every key and session. A difference between the two means a bug in the incremental
// update or corrupt memory.
func (m *Machine) DigestFull() uint64 {
	var keySum, sessionSum uint64
	m.records.peek(nil, nil, func(r *record) bool {
		keySum += recordDigest(r)
		return true
	})
	m.table.Ascend(func(s *session.Session) bool {
		sessionSum += s.Digest()
		return true
	})
	return stateDigest(m.limits, m.time, m.revision, keySum, sessionSum+m.versionDigest())
}
