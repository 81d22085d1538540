package multiraft

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

// spreadLeaders transfers leadership to hosts that lead at least two groups fewer than this one. It leaves groups with
// priorities to the core.
func (rc *reconciler) spreadLeaders(led []*run) {
	// Other hosts may be giving to the same one, so each closes only a part of the gap.
	room, own := map[string]int{}, len(led)
	for _, k := range rc.mux.Links() {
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
			if m := c.Member(id); room[addrs.Peer(m.Address)] > room[addrs.Peer(best.Address)] {
				best = m
			}
		}
		if best.ID != 0 {
			room[addrs.Peer(best.Address)]--
			transfers = append(transfers, transfer{r, best.ID})
		}
	}
	ctx, cancel := context.WithTimeout(rc.tasks.Context, resignMax)
	defer cancel()
	tasks.Each(transfers, transfersMax, func(t transfer) {
		// A transfer refuses writes until its target has the whole log.
		if st, err := t.Status(ctx); err == nil && slices.ContainsFunc(st.Followers, func(f server.Follower) bool {
			return f.Replica == t.to && f.State == core.ProgressReplicate.String() && f.Match+lagMax >= st.Commit
		}) {
			_ = t.Transfer(ctx, t.to) // a later round tries again
		}
	})
}

// load returns what the pings tell other hosts; see spreadLeaders.
func (rc *reconciler) load() uint32 {
	if rc.leaving.Load() {
		return math.MaxUint32
	}
	return rc.leading.Load()
}
