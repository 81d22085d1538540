package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// How long an idle host may sleep.
//
// The core has no queue of timers. Each timer is a counter that a tick function advances and compares with a limit. So this file
// has one function for each tick function, which repeats its comparisons and finds the earliest that can become true.
//
// The invariant is that, without another input, the ticks before the deadline cause no message, write, event, answer or change of
// role. A deadline that is too early only wakes the host for nothing. One that is too late delays a heartbeat or an election.
//
// For example, an idle leader has a heartbeat interval of 5 ticks and an election timeout of 30. Its last heartbeat was 2 ticks
// ago, and one peer has been silent for 29. The heartbeat is due in 3 ticks and CheckQuorum in 1, so the deadline is 1.
//
//	tick function      file            mirrored by
//	handleTick         raft.go         jitterDeadline
//	tickTransfer       transfer.go     transferDeadline
//	tickDisk           disk.go         diskDeadline
//	tickFollower       follower.go     followerDeadline
//	  tickForwarded    read.go         forwardedDeadline
//	tickCandidate      candidate.go    candidateDeadline
//	tickLeader         leader.go       leaderDeadline and peersDeadline
//
// The other tick functions only count. Three feed comparisons that are mirrored here: tickElection, tickNoCommit and
// tickPreferredWait. Three cause no action until some other input or timer reads their counters: tickApplyRounds, tickCatchUp and
// tickPreference. The age of a snapshot chunk is like those, because only a response makes the leader repeat a chunk.
//
// # Adding a timer
//
// A tick function that gains an action needs a line here. Four checks notice its absence without a list of timers, provided that
// they reach a state in which the new timer is the earliest. Each delivers the ticks before the deadline to a copy of the
// replica, and fails if the copy acts:
//
//   - TestNothingHappensBeforeTheDeadline, in the states of clusters under random faults;
//   - TestEveryStepKeepsItsPromises, after each of its random inputs;
//   - the model checker's CheckDeadline;
//   - the simulator's property Deadline, in scenarios whose hosts sleep.
//
// Random runs rarely reach such a state on a leader, whose next heartbeat usually comes first. So a leader's timer also needs a
// case in TestDeadlineOfALeaderBetweenHeartbeats.

// NextDeadline returns the number of ticks, at least 1, until this replica's next timer may fire. An idle host may
// sleep for that long and then deliver the ticks in a single input. If another input arrives sooner, the host must
// deliver the elapsed ticks first; see InputTick.
func (r *Raft) NextDeadline() uint32 {
	if r.hasStartupWork() {
		return 1
	}

	d := deadline{next: foreverTicks}
	r.jitterDeadline(&d)
	r.transferDeadline(&d)
	r.diskDeadline(&d)
	switch r.role {
	case RoleFollower:
		r.followerDeadline(&d)
		r.forwardedDeadline(&d)
	case RolePreCandidate, RoleCandidate:
		r.candidateDeadline(&d)
	case RoleLeader:
		r.leaderDeadline(&d)
		r.peersDeadline(&d)
	}
	return d.next
}

// deadline is the number of ticks until the earliest of several timers.
type deadline struct{ next uint32 }

// at adds a timer that has run for elapsed ticks and fires at due. It ignores a timer that is past due: that has either fired, or
// waits for a further condition, and would otherwise wake the host with every tick. If an input can make that condition true,
// the caller must test it, and call nextTick.
func (d *deadline) at(elapsed, due uint32) {
	if elapsed < due {
		d.next = min(d.next, due-elapsed)
	}
}

// nextTick adds an action whose conditions already hold, so that the next tick takes it.
func (d *deadline) nextTick() { d.next = 1 }

// hasStartupWork reports whether the next step, whatever its input, will restore the state machine, write a new term or deliver
// committed entries. Every step ends by doing all three (finish), so only New leaves such work.
func (r *Raft) hasStartupWork() bool {
	l := &r.log
	applies := l.applyingIndex == l.appliedIndex && l.commitIndex > l.applyingIndex && !r.awaitsReplay()
	return r.restorePending || r.term != r.writtenTerm || applies
}

// jitterDeadline mirrors handleTick, which reports a host that has supplied no random number for an election timeout.
func (r *Raft) jitterDeadline(d *deadline) {
	if r.jitterWanted {
		d.at(r.jitterTicks, r.cfg.ElectionTicks)
	}
}

// transferDeadline mirrors tickTransfer, which runs in every role while a leadership transfer is in progress.
func (r *Raft) transferDeadline(d *deadline) {
	t := &r.transfer
	if !t.active() {
		return
	}

	d.at(t.elapsedTicks, r.failureTicks()) // abort the transfer
	if t.timeoutNowSent {
		d.at(t.timeoutNowTicks, r.cfg.HeartbeatTicks) // repeat the TimeoutNow
	}
}

// diskDeadline mirrors tickDisk, which reports a stalled disk. A disk is stalled once a write has waited for stallTicksMax. It is
// "stalled alone" once stallTicks of the wait have passed while another voter's disk did better, and a leader then transfers
// leadership.
func (r *Raft) diskDeadline(d *deadline) {
	if r.diskStalledAlone() {
		// The stall is reported. A leader that has found no voter to take over tries again as soon as there is one.
		if r.role == RoleLeader && !r.transfer.active() && r.bestVoter(0) != nil {
			d.nextTick()
		}
		return
	}
	if !r.writePending() {
		return
	}

	d.at(r.disk.waitTicks, r.stallTicksMax()) // stalled

	// Without a further message, another voter's disk counts as better only for peerAheadTicks.
	untilStalledAlone := r.stallTicks() - r.disk.aloneTicks()
	if untilStalledAlone <= r.peerAheadTicks() {
		d.at(0, untilStalledAlone)
	}

	// The estimate of the disk's latency halves at the end of each period, and stallTicks falls with it.
	if r.writeLatency() != 0 {
		period := latencyHalfLifeTimeouts * r.cfg.ElectionTicks
		intoPeriod := uint32((r.ticks - r.disk.measuredAt) % uint64(period))
		d.at(intoPeriod, period)
	}
}

// followerDeadline mirrors tickFollower.
func (r *Raft) followerDeadline(d *deadline) {
	// The election timeout: campaign, or else forget the leader or report why no campaign is possible.
	d.at(r.electionElapsed, r.electionTimeout+r.patience)

	// A sole voter campaigns as soon as its contact with the previous leader has expired (canElectItself).
	if r.voters().Alone(r.cfg.ID) {
		d.at(r.contactTicks, r.cfg.ElectionTicks)
	}

	// One of those times has passed while the replica could not campaign, for example with a stalled disk, and now it can.
	if (r.electionDue() || r.canElectItself()) && r.mayCampaign() {
		d.nextTick()
	}
}

// forwardedDeadline mirrors tickForwarded, which runs while a follower waits for its leader to confirm reads.
func (r *Raft) forwardedDeadline(d *deadline) {
	f := &r.follower.reads
	if f.counter == 0 {
		return // no ReadIndex request is in flight
	}

	d.at(f.oldestTicks(), 2*r.cfg.ElectionTicks) // refuse the reads
	d.at(f.elapsedTicks, r.cfg.HeartbeatTicks)   // repeat the request
}

// candidateDeadline mirrors tickCandidate, for a pre-candidate or a candidate.
func (r *Raft) candidateDeadline(d *deadline) {
	c := &r.candidate
	if c.delayTicks > 0 && r.mayCampaign() {
		// It has won the pre-vote late, and does nothing until it becomes a candidate after a random delay.
		d.at(0, c.delayTicks)
		return
	}

	// The election timeout has passed, and a rejection has since ended the wait for votes. The timeout does not
	// run before the term is durable.
	if r.durableTerm == r.term && r.electionDue() && !r.awaitsVotes() {
		d.nextTick()
	}

	d.at(c.elapsedTicks, r.cfg.HeartbeatTicks)            // repeat the vote requests
	d.at(r.electionElapsed, r.electionTimeout+r.patience) // start over, unless it awaits promised votes
	if r.role == RoleCandidate {
		d.at(r.electionElapsed, r.stallTicksMax()) // stop awaiting them (awaitsVotes)
	}
}

// leaderDeadline mirrors tickLeader, apart from what depends on the silence of peers.
func (r *Raft) leaderDeadline(d *deadline) {
	d.at(r.lead.heartbeatElapsed, r.cfg.HeartbeatTicks) // sendHeartbeats

	// shouldYield: a leader that has long committed nothing steps down if only the others can commit. A response can show that
	// after the time has passed.
	if r.cfg.yieldsWithoutCommits() && r.log.commitIndex < r.log.lastIndex() {
		d.at(r.lead.noCommitTicks, r.noCommitTicksMax())
	}
	if r.shouldYield() {
		d.nextTick()
	}

	// maybeTransferToPreferred: after a wait, leadership moves to a voter of higher priority. That voter may become ready later.
	d.at(r.lead.preferredTicks, r.preferredWaitTicks())
	if !r.transfer.active() && r.preferredVoter() != 0 {
		d.nextTick()
	}

	// testPeerDisks: a leader that waits for its disk appends a no-op, to see whether the idle voters can still write.
	if ticks, ok := r.untestedTicks(); ok {
		if ticks >= r.untestedTicksMax() {
			d.nextTick()
		}
		d.at(ticks, r.untestedTicksMax())
	}
}

// peersDeadline mirrors what tickLeader does about peers that are silent.
func (r *Raft) peersDeadline(d *deadline) {
	anyWiped := false
	for i := range r.lead.peers {
		p := &r.lead.peers[i]
		anyWiped = anyWiped || p.Lost

		d.at(p.QuietTicks, r.cfg.ElectionTicks) // the peer becomes quiet, and is dropped if it was removed (dropLeaving)
		d.at(p.QuietTicks, r.failureTicks())    // it stops counting for CheckQuorum
		if p.State == progress.Snapshot {
			d.at(p.QuietTicks, 2*r.cfg.ElectionTicks) // its snapshot transfer is abandoned
		}
	}

	// A peer also stops counting for CheckQuorum when a response proves that its disk was wiped.
	if anyWiped && !r.hasActiveQuorum() {
		d.nextTick()
	}
}
