package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
)

// If a snapshot takes so long that the log is full, a leader holds proposals back, and a follower drops entries.

const (
	// holdMax is how long a proposal waits for a snapshot before it is refused with ErrBusy.
	holdMax = fitness.HoldMax
	// smallCommandBytes is the size up to which a command may use the reserve while snapshots fail. Commands that delete
	// data are small, and may be what lets the next snapshot succeed.
	smallCommandBytes = 1 << 10
)

// heldBack has what waits for space in the log.
type heldBack struct {
	proposals []*request // oldest first
	bytes     uint64
	limitedAt time.Duration // when a follower last responded to an append whose commands it dropped
}

// freeBytes returns how many more bytes of entries fit into the log.
func (l *loop) freeBytes(allowance logspace.Allowance) uint64 {
	c, st := l.replica.Core(), &l.seen
	covered := st.Snapshot.Index
	if l.s.markers { // a marker leaves out the last entry
		covered++
	}
	// A state that is ahead of the log allows no snapshot until the log has caught up.
	canCompact := st.Commit > covered && st.Commit >= l.replica.Ahead()
	evictable := min(st.Applied, st.Persisted)
	members := &l.s.membership.Load().committed

	return l.space.policy.Free(&logspace.Log{
		EntryBytes:     c.LogBytesAfter(st.Snapshot.Index),
		CompactedBytes: c.BytesAfter(0) - c.BytesAfter(st.Snapshot.Index),
		PinnedBytes:    c.BytesAfter(evictable),
		UnwrittenBytes: c.BytesAfter(st.Persisted),
		Written:        l.space.files.Written,
		Joining:        len(members.Voters) == 0,
		CanCompact:     canCompact,
		CanEvict:       st.Commit > evictable,
		Uncommitted:    st.Last.Index > st.Commit && st.Last.Term == st.Term,
	}, allowance)
}

func (l *loop) logIsFull() bool { return l.freeBytes(logspace.Proposal) == 0 }

func (l *loop) savesFail() bool { return l.replica.SnapshotErr(false) != nil }

// budget divides the free bytes of the log among commands. The last one may exceed them.
type budget struct{ free, reserve, used uint64 }

func (l *loop) budget(allowance logspace.Allowance) budget {
	b := budget{free: l.freeBytes(allowance)}
	if l.savesFail() {
		b.reserve = l.freeBytes(logspace.Emergency)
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

// admit returns the proposals, from earlier iterations or new ones, that may enter the log now. It holds or refuses the
// others.
func (l *loop) admit(proposals []*request) []*request {
	h := &l.holding
	if len(h.proposals) > 0 {
		proposals = slices.Concat(h.proposals, proposals)
		h.proposals = nil
		h.bytes = 0
	}
	if len(proposals) == 0 || l.replica.Leader() != l.s.config.ID {
		return proposals
	}

	budget := l.budget(logspace.Proposal)
	failing := l.savesFail()
	return slices.DeleteFunc(proposals, func(p *request) bool {
		if budget.takes(len(p.data), p.bytes()) {
			return false
		}

		if p.since == 0 {
			p.since = l.now
		}
		if failing || l.now-p.since >= holdMax || h.bytes >= l.space.policy.HeldBytes() {
			l.refusals.note(core.RefusedUnappliedFull, l.now)
			p.done(Result{}, &RefusedError{Reason: core.RefusedUnappliedFull})
			return true
		}
		h.proposals = append(h.proposals, p)
		h.bytes += p.bytes()
		return true
	})
}

// limitEntries drops the commands of an append that do not fit into a follower's log, and reports whether to deliver the rest.
// The leader answers each response by sending the commands again, so it gets only one per heartbeat interval.
func (l *loop) limitEntries(m *core.Message) (deliver bool) {
	a := &m.AppendEntries
	if len(a.Entries) == 0 {
		return true
	}

	// No snapshot can free space until the log has the entries that the state already includes.
	required := l.replica.Ahead()
	budget := l.budget(logspace.Follower)
	n := slices.IndexFunc(a.Entries, func(e core.Entry) bool {
		return e.Kind == core.EntryCommand && e.Index > required && !budget.takes(len(e.Data), e.Bytes())
	})
	if n < 0 {
		return true
	}
	if n == 0 && l.now-l.holding.limitedAt < l.heartbeatInterval() {
		return false
	}
	clear(a.Entries[n:])
	a.Entries = a.Entries[:n]
	l.holding.limitedAt = l.now
	return true
}
