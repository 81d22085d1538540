package serversim

import (
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// A learner that is promoted while it restores a snapshot stops the writes only if they are many and the quorum needs it.
// The rule here fires at the promotion itself.

// member is a replica in all its starts.
type member struct {
	cluster core.ClusterID
	id      core.ReplicaID
}

// restoreTimeouts bounds the election timeouts that are added to a learner's restore. Its log catches up meanwhile.
const restoreTimeouts = 5

// Restoring delays the restores of replicas that are not voters. Simulated states are so small that they would take no time.
func (o *observer) Restoring() {
	o.enterPhase()
	w, n := o.world, o.Process.Node
	if o.hosted() || !o.joining.Load() {
		return
	}

	w.locked(func() { n.stuck++ })
	time.AfterFunc(time.Duration(w.IntN(int(restoreTimeouts*w.Plan.ElectionTimeout()))), func() { w.locked(func() { n.stuck-- }) })
	o.Process.AwaitApply()
}

// Configured checks that a leader promotes no learner that has been restoring a snapshot ever since it became a member.
func (o *observer) Configured(c *core.Configuration, restoring bool, silent []core.ReplicaID) {
	w, self, before := o.world, o.Config.ID, o.members
	o.members = *c
	if o.reported.Leader != 0 { // otherwise this may be the restore of a start, which the start's deadline covers
		o.joining.Store(!c.Votes(self))
	}
	if own := (member{o.Config.Cluster, self}); !o.wasAble {
		o.wasAble = c.Has(self) && !restoring
		w.locked(func() { w.wasAble[own] = w.wasAble[own] || o.wasAble })
	}
	if c.EntryID == before.EntryID || o.reported.Role != core.RoleLeader || c.Term != o.reported.Term {
		return
	}

	// A leader whose voters are no longer a quorum promotes its learner as a last resort; see core/last_resort.go. The core's
	// simulator checks when it may.
	if !before.IsQuorum(func(id core.ReplicaID) bool { return !slices.Contains(silent, id) }) {
		return
	}

	for _, id := range c.Voters {
		var able, known bool
		w.locked(func() { able, known = w.wasAble[member{o.Config.Cluster, id}] })
		if id != self && before.Promotes(id) && !before.Votes(id) && known && !able {
			w.Fail(plan.AbleQuorum, fmt.Sprintf("%v promotes replica %d, which has not restored its snapshot yet", o, id))
		}
	}
}
