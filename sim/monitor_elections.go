package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
)

// A replica that campaigns late, miscounts ballots or leaves a request unanswered only delays an election, and another
// replica usually wins it. The cluster stalls only if no other replica can. So the monitor keeps
// its own timer and its own tally for each replica, and compares them with what the replica does, faults or not.

// elections is what a monitor knows of the elections in which a process takes part.
type elections struct {
	quietSince uint64 // the last tick at which the replica had a reason to restart its election timer
	voteWaits  bool   // its term or vote is not durable, so the timer is stopped
	pre, real  tally
	unanswered uint64 // the replicas whose vote requests await a response, as a bit set
	heldAtMost int    // the messages received since the disk was last idle
}

// A tally holds the ballots of one round of votes or pre-votes, as bit sets. Only a voter's first ballot counts.
type tally struct {
	open    bool
	term    core.Term // that the votes are for
	round   uint64
	asked   uint64
	yes, no uint64
}

// mayHaveDroppedResponses reports whether so many responses may have waited for the disk that the replica has dropped some.
func (mon *replicaMonitor) mayHaveDroppedResponses() bool {
	const heldSafely = 256
	return mon.elections.heldAtMost >= threshold.Count(mon.thresholdShift(), heldSafely)
}

// won reports whether the replica self has a quorum of c.
func (t *tally) won(c *core.Configuration, self core.ReplicaID) bool {
	return spec.Quorum(c, func(id core.ReplicaID) bool { return id == self || (t.open && t.yes&bitOf(id) != 0) })
}

// lost reports whether no quorum of c is left.
func (t *tally) lost(c *core.Configuration) bool {
	return !spec.Quorum(c, func(id core.ReplicaID) bool { return t.no&bitOf(id) == 0 })
}

// noteSent records a vote request or a response to one.
func (e *elections) noteSent(m *core.Message) {
	switch v := &m.RequestVote; m.Kind {
	case core.KindRequestVoteResponse:
		e.unanswered &^= bitOf(m.To)
	case core.KindRequestVote:
		t := &e.real
		if v.Pre {
			t = &e.pre
		}
		if v.For > t.term || v.Round > t.round {
			*t = tally{open: true, term: v.For, round: v.Round}
		}
		t.asked |= bitOf(m.To)
	}
}

// checkElectionMessage is called after the replica, which was in the state before, has received m.
func (mon *replicaMonitor) checkElectionMessage(m *core.Message, before *core.SoftState) {
	e := &mon.elections
	e.heldAtMost++
	switch m.Kind {
	case core.KindAppendEntries, core.KindInstallSnapshot, core.KindTimeoutNow:
		if m.Term >= before.Term {
			e.quietSince = mon.clock.Delivered
		}
	case core.KindRequestVote:
		if st := mon.replica.Core().Status(); !m.RequestVote.Pre && st.Term == m.Term && st.Vote == m.From {
			e.quietSince = mon.clock.Delivered
		}
	case core.KindRequestVoteResponse:
		if m.Term <= before.Term {
			mon.checkBallot(m, before)
		}
	}
}

// checkBallot checks that a campaign is won when a quorum has granted its votes, lost when no quorum is left, and
// otherwise continues.
func (mon *replicaMonitor) checkBallot(m *core.Message, before *core.SoftState) {
	v, t, term := &m.RequestVoteResponse, &mon.elections.real, before.Term
	switch before.Role {
	case core.RolePreCandidate:
		t, term = &mon.elections.pre, term+1
	case core.RoleCandidate:
	default:
		return
	}
	if !t.open || t.term != term {
		return // its requests are still waiting for its disk
	}
	if v.Pre == (before.Role == core.RolePreCandidate) && v.For == term && v.Round == t.round &&
		(t.yes|t.no)&bitOf(m.From) == 0 {
		if v.Granted {
			t.yes |= bitOf(m.From)
		} else {
			t.no |= bitOf(m.From)
		}
	}
	c, now := mon.replica.Core().Configuration(), mon.replica.Core().SoftState().Role
	switch won := t.won(&c, mon.id); {
	case now == core.RoleFollower && !t.lost(&c):
		mon.fail(propertyElectionProgress, "it was a %v for term %d and gives up, but only %s rejected it, of %s",
			before.Role, term, setText(t.no), votersText(&c))
	case won && before.Role == core.RoleCandidate && now == core.RoleCandidate:
		mon.fail(propertyElectionProgress, "it has its own vote and those of %s in term %d, of %s, but does not lead",
			setText(t.yes), term, votersText(&c))
	case before.Role == core.RolePreCandidate && now == core.RoleCandidate:
		mon.checkPreVoteWon(&c)
	}
}

// checkPreVoteWon is called when a replica has entered a new term as a candidate, although no leader has asked it to.
func (mon *replicaMonitor) checkPreVoteWon(c *core.Configuration) {
	if t := &mon.elections.pre; !t.won(c, mon.id) {
		mon.fail(check.PropertyElected,
			"it becomes a candidate, but has no quorum of %s in its current round of pre-votes",
			votersText(c))
	}
}

// checkElectionTimer is called after ticks. It checks that a follower that may campaign does so in time.
func (mon *replicaMonitor) checkElectionTimer(diskWasIdle bool) {
	e, now, raft := &mon.elections, mon.clock.Delivered, mon.replica.Core()
	s := raft.SoftState()
	if s.Role == core.RoleCandidate && s.Term > mon.role.term {
		c := raft.Configuration()
		mon.checkPreVoteWon(&c)
	}
	timeout := uint64(mon.w.scenario.ElectionTicks)
	if (role{s.Role, s.Term, s.Leader}) != mon.role || s.Role != core.RoleFollower || e.voteWaits {
		e.quietSince = now
		return
	}
	// A slow disk widens the range of timeouts. A core with twice the range would also be correct.
	spread := timeout
	if busy := min(mon.writes.busyTicksMax, 1<<32); busy > mon.electionTicksMin()/2 {
		spread += 4 * busy
	}
	if now-e.quietSince < timeout+2*spread {
		return
	}
	if !diskWasIdle {
		mon.w.excuse(exempt.CampaignBehindDisk) // the disk may count as stalled, or be installing a snapshot
		return
	}
	if st := raft.Status(); !mon.resigned && !st.Lost && st.Missing == (core.EntryID{}) &&
		mon.w.checker.Standings()[mon.index].MayCampaign {
		mon.fail(propertyElectionProgress,
			"it may campaign, and has neither heard from a leader nor voted for %d ticks, but asks for no pre-votes; its election timeout is %d to %d ticks",
			now-e.quietSince, timeout, 2*timeout)
	}
	e.quietSince = now
}

// checkElectionTurn is called at the end of each turn, with the replica's new role.
func (mon *replicaMonitor) checkElectionTurn(now role) {
	e := &mon.elections
	if now != mon.role {
		e.quietSince = mon.clock.Delivered
	}
	e.pre.open = e.pre.open && now.role == core.RolePreCandidate
	if t := &e.pre; t.open && t.term == now.term+1 {
		c := mon.replica.Core().Configuration()
		if missed := (bitsOf(c.Voters) | bitsOf(c.Outgoing)) &^ t.asked &^ bitOf(mon.id); missed != 0 {
			mon.fail(propertyElectionProgress, "it has begun a round of pre-votes without asking %s, of %s",
				setText(missed), votersText(&c))
		}
	}
	if !mon.diskIdle() {
		st := mon.replica.Core().Status()
		e.voteWaits = st.DurableTerm != st.Term || st.DurableVote != st.Vote
		return
	}
	switch {
	case e.unanswered == 0:
	case mon.mayHaveDroppedResponses():
		mon.w.excuse(exempt.ManyHeldResponses) // the replica may have dropped the response
	default:
		mon.fail(propertyElectionProgress, "all its writes are durable, but it has not answered the vote request of %s",
			setText(e.unanswered))
	}
	e.unanswered, e.heldAtMost, e.voteWaits = 0, 0, false
}
