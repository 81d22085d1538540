package multiraft

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/server"
)

const (
	roundInterval = time.Second
	// reviewRounds is the number of rounds between two reviews, and spreadRounds between two sets of transfers. The other
	// hosts need the latter to count and report their new leaders.
	reviewRounds = 3
	spreadRounds = 2
	// transfersMax bounds the transfers of one round.
	transfersMax = 64
	// lagMax is the number of committed entries that the target of a transfer may lack.
	lagMax = 1024
)

// steward does the host's own work in rounds, until the host is closed. It never waits for a group.
func (h *Host) steward() {
	var reviewing, spreading atomic.Bool
	background := func(active *atomic.Bool, work func()) {
		if active.CompareAndSwap(false, true) {
			h.spawn(func() {
				defer active.Store(false)
				work()
			})
		}
	}
	for round := 1; sleep(h.context, roundInterval-time.Since(h.epoch)%roundInterval); round++ {
		var led []*run
		var doubtful []string
		leaving := false
		for _, g := range h.all() {
			var v hosting.View
			if g.runs() && g.run.seat.Replica.CheckConns() {
				v = g.run.seat.Replica.View()
			}
			if v.Committed != nil && v.Committed.Index > g.Voters.Committed {
				h.try(g.name, h.recordMembers)
			}
			if g.hasReplica() && g.isLeaving() {
				leaving = true
			}
			switch {
			case g.run != nil && !g.runs(): // it holds descriptors, and its state machine
				h.try(g.name, func(g group) error {
					if g.runs() {
						return nil
					}
					return h.stop(&g, false)
				})
			case !g.hasReplica():
			case v.Leader == 0 || g.run.seat.Doubted.Load() || g.isLeaving():
				doubtful = append(doubtful, g.name)
			case v.Leader == g.ID:
				led = append(led, g.run)
			}
		}
		h.leading.Store(uint32(len(led)))
		if (round%reviewRounds == 0 || leaving) && len(doubtful) > 0 {
			background(&reviewing, func() { h.review(doubtful) })
		}
		if round%spreadRounds == 0 && len(led) > 1 && !h.leaving.Load() {
			background(&spreading, func() { h.spreadLeaders(led) })
		}
	}
}

// try runs an operation on a group in the background, unless another one is in progress.
func (h *Host) try(name string, f func(group) error) {
	h.mu.RLock()
	busy := h.busy[name] != nil
	h.mu.RUnlock()
	if !busy {
		h.spawn(func() { _ = h.exclusively(h.context, name, f) }) // the status shows what has failed
	}
}

// recordMembers updates a group's record, which stands in for the replica if that later fails to start.
func (h *Host) recordMembers(g group) error {
	if g.noteMembers(); g.runs() && !h.save(&g) {
		return g.err
	}
	return nil
}

// review asks the other hosts about replicas that have lost their groups, and deletes those that are no longer members. No
// leader sends the log to a replica that was removed while it was down.
func (h *Host) review(names []string) {
	var hosts []string
	for _, name := range names {
		g := h.group(name)
		if hosts = append(hosts, g.Hosts...); g.run != nil {
			g.run.seat.Doubted.Store(false)
		}
	}
	for _, r := range h.survey(h.context, names, hosts) {
		for _, d := range r.Groups {
			switch g := h.group(d.Name); {
			case !g.hasReplica():
			case slices.Contains(d.Removed, g.Cluster):
				h.try(d.Name, func(now group) error {
					if !now.hasReplica() || now.Cluster != g.Cluster {
						return nil
					}
					return h.erase(&now, stateRemoved, nil)
				})
			case g.isRetiredBy(d.Cluster, &d.Committed):
				h.try(d.Name, func(g group) error { return h.retire(g, d.Cluster, &d.Committed) })
			}
		}
	}
}

// spreadLeaders transfers leadership to hosts that lead at least two groups fewer than this one. It leaves groups with
// priorities to the core.
func (h *Host) spreadLeaders(led []*run) {
	// Other hosts may be giving to the same one, so each closes only a part of the gap.
	room, own := map[string]int{}, len(led)
	for _, k := range h.mux.Links() {
		if gap := int64(own) - int64(k.Load); k.RoundTrip != 0 && k.Load != math.MaxUint32 && gap >= 2 {
			room[k.Address] = max(int(gap)/3, 1)
		}
	}
	type transfer struct {
		*run
		to core.ReplicaID
	}
	var transfers []transfer
	most := 0
	for _, n := range room {
		most = max(most, n)
	}
	first := rand.N(len(led)) // a group that cannot transfer must not always be chosen
	for i := 0; i < len(led) && len(transfers) < min(most, transfersMax); i++ {
		r := led[(first+i)%len(led)]
		c := r.seat.Replica.View().Latest
		if len(c.Planned) > 0 || slices.ContainsFunc(c.Members, func(m core.Member) bool { return m.Priority != 0 }) {
			continue
		}
		best := core.Member{}
		for _, id := range c.Voters {
			if m := c.Member(id); room[peerOf(m.Address)] > room[peerOf(best.Address)] {
				best = m
			}
		}
		if best.ID != 0 {
			room[peerOf(best.Address)]--
			transfers = append(transfers, transfer{r, best.ID})
		}
	}
	ctx, cancel := context.WithTimeout(h.context, resignMax)
	defer cancel()
	each(transfers, transfersMax, func(t transfer) {
		// A transfer refuses writes until its target has the whole log.
		if st, err := t.Status(ctx); err == nil && slices.ContainsFunc(st.Followers, func(f server.Follower) bool {
			return f.Replica == t.to && f.State == progress.Replicate.String() && f.Match+lagMax >= st.Commit
		}) {
			_ = t.Transfer(ctx, t.to) // a later round tries again
		}
	})
}
