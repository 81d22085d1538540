package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
)

// holdMax is how long a proposal waits for a snapshot before it is refused with ErrBusy.
const holdMax = fitness.HoldMax

// logLimit keeps the log within the budget that space gives it. If a snapshot takes so long that the log is full, a leader
// holds proposals back, and a follower drops entries.
type logLimit struct {
	*raftState

	space    *space
	refusals *refusals

	held      []*request // proposals, oldest first
	heldBytes uint64
	limitedAt time.Duration // when a follower last responded to an append whose commands it dropped
}

// admit returns the proposals, from earlier iterations or new ones, that may enter the log now. It holds or refuses the
// others.
func (g *logLimit) admit(proposals []*request) []*request {
	if len(g.held) > 0 {
		proposals = slices.Concat(g.held, proposals)
		g.held = nil
		g.heldBytes = 0
	}
	if len(proposals) == 0 || g.replica.Leader() != g.id {
		return proposals
	}

	budget := g.space.budget(logspace.Proposal)
	failing := g.space.savesFail()
	return slices.DeleteFunc(proposals, func(p *request) bool {
		if budget.takes(len(p.data), p.bytes()) {
			return false
		}

		if p.since == 0 {
			p.since = g.now
		}
		if failing || g.now-p.since >= holdMax || g.heldBytes >= g.space.heldBytesMax() {
			g.refusals.note(core.RefusedUnappliedFull)
			p.done(Result{}, &RefusedError{Reason: core.RefusedUnappliedFull})
			return true
		}
		g.held = append(g.held, p)
		g.heldBytes += p.bytes()
		return true
	})
}

// limitEntries drops the commands of an append that do not fit into a follower's log, and reports whether to deliver the rest.
// The leader answers each response by sending the commands again, so it gets only one per heartbeat interval.
func (g *logLimit) limitEntries(m *core.Message) (deliver bool) {
	a := &m.AppendEntries
	if len(a.Entries) == 0 {
		return true
	}

	// No snapshot can free space until the log has the entries that the state already includes.
	required := g.replica.Ahead()
	budget := g.space.budget(logspace.Follower)
	n := slices.IndexFunc(a.Entries, func(e core.Entry) bool {
		return e.Kind == core.EntryCommand && e.Index > required && !budget.takes(len(e.Data), e.Bytes())
	})
	if n < 0 {
		return true
	}
	if n == 0 && g.now-g.limitedAt < g.heartbeatInterval() {
		return false
	}
	clear(a.Entries[n:])
	a.Entries = a.Entries[:n]
	g.limitedAt = g.now
	return true
}
