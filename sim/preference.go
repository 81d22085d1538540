package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// Leadership goes to a voter of higher priority once it has all that is committed, also under load, when it never has the whole log
// (docs/promises.md). Nobody asks for that, and the cluster does without. So a drill gives a voter the highest priority, and the leader
// another entry just before each tick at which that voter would have the whole log.

// preferTimeouts is how many election timeouts that may take: 8 after the election, and a transfer.
const preferTimeouts = 12

// prefer gives a voter the highest priority, and returns whether it leads.
func (w *world) prefer(leader int, id core.ReplicaID) (done func() bool) {
	l, updates := &w.hosts[leader], 0
	return func() bool {
		if w.hosts[id-1].role.role == core.RoleLeader {
			return true
		}
		w.runUntil(max(w.now, l.clock.next-1))
		whole := updates == 0
		l.replica.Core().Peers(func(p *progress.Progress) {
			whole = whole || p.ID == id && p.Match == l.replica.Core().Status().Last.Index
		})
		if whole {
			updates++
			member := core.Operation{Kind: confchange.Update, ID: id, Priority: 1, Address: fmt.Sprint("preferred.", updates)}
			w.operator.send(plan.OpUpdate, leader, core.Change{Operations: []core.Operation{member}}, 0)
		}
		return false
	}
}

// mayPrefer reports whether no leader of this cluster has had a voter to prefer: after an attempt in vain, the next one takes long.
func mayPrefer(s *Scenario) bool {
	return len(s.Priorities) == 0 && (len(s.Operator.Requests) <= int(plan.OpUpdate) || s.Operator.Requests[plan.OpUpdate] == 0)
}
