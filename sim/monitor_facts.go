package sim

import (
	"cmp"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// This file has what several checks ask of a host, and the way in which they report a violation. It holds no state.

// fail fails the run with a safety violation of p at this host. A run reports only its first violation.
func (h *host) fail(p check.Property, format string, args ...any) {
	h.w.failAt(Safety, h.index, p, fmt.Sprintf(format, args...))
}

// electionTicksMin returns the shortest minimum election timeout that a replica can have in this run. A scenario may
// change the timeouts, but only between its initial ones and shorter ones.
func (h *host) electionTicksMin() uint64 {
	return uint64(cmp.Or(h.w.scenario.Settings.ElectionTicks, h.w.scenario.ElectionTicks))
}

// diskIdle reports whether the replica knows all its writes to be durable.
func (h *host) diskIdle() bool { return h.writes.reported == h.writes.submitted }

// hasLostData reports whether the disk has ever lost durable data: it was wiped, rolled back or corrupted. A leader may
// ignore a response from such a replica, because that may acknowledge entries that have been lost since.
func (h *host) hasLostData() bool { return h.torn || h.lost }

// peer returns this leader's view of a peer. Its ID is zero if there is no such peer, or if the replica does not lead.
func (h *host) peer(id core.ReplicaID) (found progress.Progress) {
	h.replica.Core().Peers(func(p *progress.Progress) {
		if p.ID == id {
			found = *p
		}
	})
	return found
}

// setText formats a bit set of replicas.
func setText(set uint64) string {
	if set == 0 {
		return "no replica"
	}
	return show.Set(set)
}

// votersText formats the voters of c.
func votersText(c *core.Configuration) string {
	if spec.Joint(c) {
		return fmt.Sprintf("the voters %v and the outgoing voters %v", c.Voters, c.Outgoing)
	}
	return fmt.Sprintf("the voters %v", c.Voters)
}

// An optionalTick is the tick at which something has happened. Its zero value means that it has not.
type optionalTick struct {
	set  bool
	tick uint64
}

func tickAt(tick uint64) optionalTick { return optionalTick{set: true, tick: tick} }
