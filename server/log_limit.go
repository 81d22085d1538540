package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
)

// logLimit keeps a follower's log within the budget that space gives it, by dropping entries while a snapshot takes so long
// that the log is full. For a leader's log, see admission.
type logLimit struct {
	*raftState

	space *space

	limitedAt time.Duration // when a follower last responded to an append whose commands it dropped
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
