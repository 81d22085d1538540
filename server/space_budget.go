package server

import "github.com/seaworthy-raft/seaworthy/server/internal/logspace"

// This file tells how many more entries fit into the log.

// smallCommandBytes is the size up to which a command may use the reserve while snapshots fail. Commands that delete
// data are small, and may be what lets the next snapshot succeed.
const smallCommandBytes = 1 << 10

// freeBytes returns how many more bytes of entries fit into the log.
func (s *space) freeBytes(allowance logspace.Allowance) uint64 {
	c, st := s.replica.Core(), &s.seen
	covered := st.Snapshot.Index
	if s.markers { // a marker leaves out the last entry
		covered++
	}
	// A state that is ahead of the log allows no snapshot until the log has caught up.
	canCompact := st.Commit > covered && st.Commit >= s.replica.Ahead()
	if s.markers && st.Commit < st.First { // a start has loaded no committed entry, and a marker needs the last one
		canCompact = false
	}
	evictable := min(st.Applied, st.Persisted)
	members := &s.published.membership().committed

	return s.policy.Free(&logspace.Log{
		EntryBytes:     c.LogBytesAfter(st.Snapshot.Index),
		CompactedBytes: c.BytesAfter(0) - c.BytesAfter(st.Snapshot.Index),
		PinnedBytes:    c.BytesAfter(evictable),
		UnwrittenBytes: c.BytesAfter(st.Persisted),
		Writes:         s.outputs.logWrites.Begun - s.outputs.logWrites.Ended,
		Written:        s.files.Written,
		Joining:        len(members.Voters) == 0,
		CanCompact:     canCompact,
		CanEvict:       st.Commit > evictable,
		Uncommitted:    st.Last.Index > st.Commit && st.Last.Term == st.Term,
	}, allowance)
}

func (s *space) logIsFull() bool { return s.freeBytes(logspace.Proposal) == 0 }

// budget divides the free bytes of the log among commands. The last one may exceed them.
type budget struct{ free, reserve, used uint64 }

func (s *space) budget(allowance logspace.Allowance) budget {
	b := budget{free: s.freeBytes(allowance)}
	if s.savesFail() {
		b.reserve = s.freeBytes(logspace.Emergency)
	}
	return b
}

// takes reports whether a command fits, and then counts the size of its entry.
func (b *budget) takes(commandBytes int, entryBytes uint64) bool {
	fits := b.used < b.free || (b.used < b.reserve && commandBytes <= smallCommandBytes)
	if fits {
		b.used += entryBytes
	}
	return fits
}
