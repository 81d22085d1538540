package server

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
)

// admission decides which queued proposals may enter a leader's log, and refuses those that have waited too long. Package
// backpressure has the rule. A follower forwards each call with its remaining time, unless its link is congested. The bounds on
// memory are elsewhere: the inbox has its own, and logLimit that of the log.
//
// A transfer, a resignation or a change waits here for the proposals that were queued before it. It does so for at most
// half of its time, because an operator must be able to get through to an overloaded leader.
type admission struct {
	*raftState

	meter   *backpressure.Meter
	inbox   *inbox
	timings *timings

	turnout turnout
	queue   queueState    // after the latest take
	sweepAt time.Duration // the earliest time of the next sweep
	heldAt  time.Duration // when holdsProposals was last true
	changes []heldChange  // oldest first
}

// heldChange is a transfer, a resignation or a change that waits for earlier proposals.
type heldChange struct {
	*request
	// after is the entry that must be applied first. It is zero unless the state machine has delayed those proposals; a new
	// leader would then take over before they are answered, and their outcome would be unknown.
	after   core.Index
	delayed bool
}

const (
	// sweepPause is the time between two sweeps for each queued proposal. It is about a hundred times what a sweep takes.
	sweepPause = time.Microsecond
	// changesMax bounds admission.changes. Each has at most transport.OperationsMax operations that the core could accept.
	changesMax = 256
	// changeElections is how many election timeouts a change without a deadline waits. The state machine may be stuck.
	changeElections = 30
)

// holdChanges takes the requests that must not overtake proposals, and returns the others.
func (a *admission) holdChanges(requests []*request) []*request {
	return slices.DeleteFunc(requests, func(r *request) bool {
		if !r.changes() {
			return false
		}
		if len(a.changes) >= changesMax {
			r.done(Result{}, &RefusedError{Reason: core.RefusedUnappliedFull})
			return true
		}

		r.expiry = time.Now().Add(changeElections * a.electionTimeout())
		if !r.deadline.IsZero() {
			r.expiry = r.deadline.Add(-time.Until(r.deadline) / 2)
		}
		a.changes = append(a.changes, heldChange{request: r})
		return true
	})
}

// takeProposals returns the proposals that may enter the log now, unless all queued ones together have less than bytesMin.
// The result is valid until releaseProposals.
func (a *admission) takeProposals(bytesMin uint64) []*request {
	gate := a.gate()
	order := takeOrder{gate: &gate, bytesMin: bytesMin}
	if len(a.changes) > 0 { // a larger batch is not worth their wait
		order.bytesMin = 0
	}
	if a.holdsProposals() && a.now >= a.sweepAt {
		order.sweeps = true
		a.sweepAt = a.now + max(a.tick/2, time.Duration(a.queue.length)*sweepPause)
	}

	a.queue = a.inbox.takeProposals(&order, &a.turnout)
	if a.holdsProposals() {
		a.heldAt = a.now
	}
	for _, r := range a.turnout.refused {
		r.done(Result{}, &RefusedError{Reason: core.RefusedUnappliedFull})
	}
	return a.turnout.admitted
}

func (a *admission) gate() backpressure.Gate {
	st := a.replica.Core().Status()
	if st.Role != core.RoleLeader { // the core refuses them all
		return backpressure.Gate{Now: time.Now()}
	}
	gate := a.meter.Gate(time.Now(), int(st.Last.Index-st.Applied), a.timings.commitTime(), a.timings.commitPause())
	gate.Room = a.timings.room(&st)
	return gate
}

// releaseProposals lets go of the result of takeProposals.
func (a *admission) releaseProposals() {
	t := &a.turnout
	clear(t.admitted)
	clear(t.refused)
	t.admitted = t.admitted[:0]
	t.refused = t.refused[:0]
}

// takeChange returns the next request of holdChanges whose wait is over, or nil.
func (a *admission) takeChange() *request {
	for i := 0; i < len(a.changes); {
		if !a.isDue(&a.changes[i]) {
			i++
			continue
		}

		r := a.changes[i].request
		a.changes = slices.Delete(a.changes, i, i+1)
		if a.inbox.claim(r) {
			return r
		}
		r.done(Result{}, &RefusedError{Reason: core.RefusedUnappliedFull})
	}
	return nil
}

func (a *admission) isDue(c *heldChange) bool {
	st := a.replica.Core().Status()
	switch {
	case st.Role != core.RoleLeader || c.isExpired(time.Now()):
		return true
	case c.serial > a.queue.passed:
		c.delayed = true
		return false
	case c.delayed && c.after == 0:
		c.after = st.Last.Index
	}
	return st.Applied >= c.after
}

// abandon fails the changes that wait, when the loop exits.
func (a *admission) abandon() {
	for _, c := range a.changes {
		c.done(Result{}, ErrClosed)
	}
}

// holdsProposals reports whether proposals wait for the state machine, the disks or the links.
func (a *admission) holdsProposals() bool { return a.queue.blocked || a.queue.hasLate }

// deadline returns when admission next has work, if that is before latest. The backlog shrinks while a batch runs, and
// proposals expire, without any input.
func (a *admission) deadline(latest time.Duration) time.Duration {
	if !a.holdsProposals() && len(a.changes) == 0 {
		return latest
	}
	return min(latest, time.Duration(a.ticked+1)*a.tick)
}
