package server

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
)

// admission decides which queued proposals may enter a leader's log, and refuses those that have waited too long. Package
// backpressure has the rule for the state machine, the disks and the links, and space gives the room in the log. Until then a
// proposal waits in the inbox, which bounds their bytes. A follower forwards each call with its remaining time, unless its link is
// congested.
//
// A transfer, a resignation or a change waits here for the proposals that were queued before it. It does so for at most
// half of its time, because an operator must be able to get through to an overloaded leader.
type admission struct {
	*raftState
	logger *slog.Logger

	meter     *backpressure.Meter
	inbox     *inbox
	publisher *publisher
	timings   *timings
	space     *space

	window    backpressure.Window
	turnout   turnout
	queue     queueState    // after the latest take
	obstacle  overload      // why the queued proposals wait, or ""
	sweepAt   time.Duration // the earliest time of the next sweep
	heldAt    time.Duration // when proposals last waited for the gate
	fullSince time.Duration // since when proposals wait for a full log, and none has entered it; zero if they do not
	refusing  refusalPeriod
	changes   []heldChange // oldest first
	resigning bool         // a resignation waits for the last commit, so no proposal may enter the log; see strandsEntries
}

// heldChange is a transfer, a resignation or a change that waits for earlier proposals.
type heldChange struct {
	*request
	delayed bool       // those proposals have had to wait in the queue
	after   core.Index // the end of the log when the last of them left it; zero unless delayed
}

const (
	// sweepPause is the time between two sweeps for each queued proposal. It is about a hundred times what a sweep takes.
	sweepPause = time.Microsecond
	// changesMax bounds admission.changes. Each has at most transport.OperationsMax operations that the core could accept.
	changesMax = 256
	// changeElections is how many election timeouts a change without a deadline waits. The state machine may be stuck.
	changeElections = 30
	// stallElections is the pause, in election timeouts, after which a leader whose own disk has stalled lifts its window. The
	// core refuses proposals after ten, and callers would otherwise wait for as long as the stall lasts.
	stallElections = 11
)

// holdChanges takes the requests that must not overtake proposals, and returns the others.
func (a *admission) holdChanges(requests []*request) []*request {
	return slices.DeleteFunc(requests, func(r *request) bool {
		if !r.changes() {
			return false
		}
		if len(a.changes) >= changesMax {
			r.done(Result{}, refuse(overloadChanges))
			return true
		}

		r.since = a.now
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
	if len(a.changes) > 0 { // a larger batch is not worth their wait
		bytesMin = 0
	} else if !a.holdsProposals() && a.inbox.queuedProposalBytes() < max(bytesMin, 1) {
		return nil
	}

	in := a.intake()
	order := takeOrder{intake: &in, bytesMin: bytesMin}
	if a.holdsProposals() && a.now >= a.sweepAt {
		order.sweeps = true
		a.sweepAt = a.now + max(a.tick/2, time.Duration(a.queue.length)*sweepPause)
	}
	a.queue = a.inbox.takeProposals(&order, &a.turnout)

	for _, r := range a.turnout.refused {
		if in.obstacle == overloadLog {
			a.noteRefused(core.RefusedUnappliedFull)
		}
		r.done(Result{}, refuse(cmp.Or(in.obstacle, overloadWait)))
	}
	a.noteWait(&in)
	return a.turnout.admitted
}

// intake returns what the log can take now.
func (a *admission) intake() intake {
	in := intake{now: a.now, fullSince: a.fullSince, obstacle: a.obstacle}
	st := a.replica.Core().Status()
	if st.Role != core.RoleLeader { // the core refuses them all
		in.gate.Now = time.Now()
		in.log.free = math.MaxUint64
		return in
	}

	commit := a.timings.commitTime()
	in.gate = a.meter.Gate(time.Now(), int(st.Last.Index-st.Applied), commit, a.timings.commitPause())
	if st.Persisted >= st.Last.Index || a.timings.currentPause() < stallElections*a.electionTimeout() {
		in.gate.Room = a.window.Room(a.now, a.replica.Core().BytesAfter(st.Commit), commit)
	}
	in.log = a.space.budget(logspace.Proposal)
	in.savesFail = a.space.savesFail()
	in.resigning = a.resigning
	return in
}

// noteWait records what the proposals wait for that an intake has left in the queue.
func (a *admission) noteWait(in *intake) {
	a.obstacle = in.obstacle
	switch {
	case !a.holdsProposals():
		a.obstacle = ""
		a.fullSince = 0
	case !in.awaitsSnapshot():
		a.heldAt = a.now
		a.fullSince = 0
	case a.fullSince == 0 || len(a.turnout.admitted) > 0:
		a.fullSince = a.now
	}
}

// noteStatus is called after each step, before timings.measure. Every leader but the first begins with a small window.
func (a *admission) noteStatus(st *core.Status) {
	if (st.Role != core.RoleLeader || st.Term != a.seen.Term) && a.timings.hasSeenLeader() {
		a.window = backpressure.SlowStart(a.now)
	}
}

// noteCommit adapts the window to the latest commit.
func (a *admission) noteCommit(f backpressure.Flight) {
	a.window.NoteCommit(a.now, f, a.timings.lastCommit)
}

// releaseProposals lets go of the result of takeProposals.
func (a *admission) releaseProposals() {
	t := &a.turnout
	clear(t.admitted)
	clear(t.refused)
	t.admitted = t.admitted[:0]
	t.refused = t.refused[:0]
}

// takeChange returns the next request of holdChanges whose wait is over, or nil. A request also waits until it is ready.
func (a *admission) takeChange(ready func(*request) bool) *request {
	a.resigning = false
	for i := 0; i < len(a.changes); {
		if !a.isDue(&a.changes[i], ready) {
			i++
			continue
		}

		r := a.changes[i].request
		a.changes = slices.Delete(a.changes, i, i+1)
		if a.inbox.claim(r) {
			return r
		}
		r.done(Result{}, refuse(overloadWait))
	}
	return nil
}

// isDue advances the wait of a change, and reports whether it is over.
func (a *admission) isDue(c *heldChange, ready func(*request) bool) bool {
	if a.replica.Leader() != a.id {
		return true
	}
	// Proposals that wait for a snapshot delay nothing, because another leader may be the remedy.
	hasTurn := a.fullSince != 0 || a.followsProposals(c)
	if !c.isExpired(time.Now()) && (!hasTurn || !ready(c.request)) {
		return false
	}
	if c.kind == requestResign && a.strandsEntries() {
		a.resigning = true
		return false
	}
	return true
}

// followsProposals reports whether the proposals before a change have left the queue. If they have had to wait, they must also be
// applied: their backlog would outlast a transfer, after which the caller may close the replica.
func (a *admission) followsProposals(c *heldChange) bool {
	if c.serial > a.queue.passed {
		c.delayed = true
		return false
	}

	st := a.replica.Core().Status()
	if c.delayed && c.after == 0 {
		c.after = st.Last.Index
	}
	return st.Applied >= c.after
}

// strandsEntries reports whether this leader is about to commit entries that no successor could, because it is the sole voter.
func (a *admission) strandsEntries() bool {
	st, members := a.replica.Core().Status(), a.replica.Core().Configuration()
	stalled := a.timings.currentPause() >= resolveElections*a.electionTimeout()
	return len(members.Voters) == 1 && members.Voters[0] == a.id && st.Commit < st.Last.Index && !stalled
}

// holdsHandover reports whether a request waits that would move leadership.
func (a *admission) holdsHandover() bool {
	return slices.ContainsFunc(a.changes, func(c heldChange) bool { return c.movesLeadership(a.id) })
}

// abandon fails the changes that wait, when the loop exits.
func (a *admission) abandon() {
	for _, c := range a.changes {
		c.done(Result{}, ErrClosed)
	}
}

// holdsProposals reports whether proposals wait for the state machine, the disks, the links or a snapshot.
func (a *admission) holdsProposals() bool { return a.queue.blocked || a.queue.hasLate }

// deadline returns when admission next has work, if that is before latest. The backlog shrinks while a batch runs, and
// proposals expire, without any input.
func (a *admission) deadline(latest time.Duration) time.Duration {
	if !a.holdsProposals() && len(a.changes) == 0 {
		return latest
	}
	return min(latest, time.Duration(a.ticked+1)*a.tick)
}
