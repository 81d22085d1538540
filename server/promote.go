package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// The core promotes all planned learners together, so one that never starts would block the others. The leader
// therefore promotes a learner on its own once it has waited for promotionElections election timeouts.
const promotionElections = 4

// promotion is a learner that has caught up, and since when it has been waiting for others.
type promotion struct {
	id    core.ReplicaID
	since time.Duration
}

// maybePromote promotes a learner that has waited long enough. Planned removals must take effect together with their
// replacements, so at least that many promotions stay in the plan.
func (l *loop) maybePromote() {
	c := &l.s.membership.Load().latest
	surplus, ready := 0, core.ReplicaID(0)
	for _, op := range c.Planned {
		if op.Kind == confchange.Promote {
			surplus++
		} else {
			surplus--
		}
	}
	if self := l.s.config.ID; surplus > 0 && l.replica.Leader() == self && c.Promotes(self) {
		ready = self // a learner that is to be promoted can win an election, and then has nothing to catch up with
	} else if surplus > 0 {
		l.replica.Core().Peers(func(p *progress.Progress) {
			if ready == 0 && c.Promotes(p.ID) && p.CatchUp.Done {
				ready = p.ID
			}
		})
	}
	if ready != l.promotion.id {
		l.promotion = promotion{ready, l.now}
	}
	if ready == 0 || l.now-l.promotion.since < promotionElections*l.electionTimeout() {
		return
	}
	l.promotion.since += l.electionTimeout() // when to retry after a refusal
	change := core.Change{Operations: []core.Operation{{Kind: confchange.PromoteNow, ID: ready}}, AnyOrder: true}
	l.replica.Change(l.wait(&request{kind: requestChange, done: func(Result, error) {}}), change)
}
