package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// How long an idle host may sleep.
//
// The core has no queue of timers. Each timer is a counter that a tick function advances and compares with a limit. So this file
// has one function for each tick function that can act. Its comment lists the conditions under which the tick function acts, and
// its code finds the earliest tick at which one of them can hold:
//
//	role        tick function                 deadline
//	any         handleTick itself             jitterDeadline
//	any         tickTransfer, tickDisk        transferDeadline, diskDeadline
//	follower    tickFollower, tickForwarded   followerDeadline, forwardedDeadline
//	candidate   tickCandidate                 candidateDeadline
//	leader      tickLeader                    leaderDeadline, peersDeadline
//
// The invariant is that, without another input, the ticks before the deadline cause no message, write, event, answer or change of
// role. A deadline that is too early only wakes the host for nothing. One that is too late delays a heartbeat or an election.
//
// For example, an idle leader has a heartbeat interval of 5 ticks and an election timeout of 30. Its last heartbeat was 2 ticks
// ago, and one peer has been silent for 29. The heartbeat is due in 3 ticks and CheckQuorum in 1, so the deadline is 1.
//
// All other tick functions only count. Either a listed condition reads their counters, or only another input does. For example,
// the age of a snapshot chunk needs no deadline, because only a response makes the leader repeat a chunk.
//
// Three limits recur:
//
//	r.electionTimeout   The randomized election timeout. Config.ElectionTicks is its minimum.
//	r.patience          Extra ticks that the host grants to failure detectors (InputPatience). It is usually zero.
//	r.failureTicks()    ElectionTicks + patience.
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

	d := deadline{ticks: foreverTicks}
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
	return d.ticks
}

// deadline is the number of ticks until the earliest of several timers.
type deadline struct{ ticks uint32 }

// at adds a timer that has run for elapsed ticks, and fires when it has run for due. It ignores a timer that is past due, which
// would otherwise wake the host with every tick. A timer can be past due for three reasons:
//
//   - It has fired.
//   - InputPatience or InputConfigure has lowered its limit. Both end with a tick of length zero, so it has fired then too.
//   - It waits for a further condition. If an input can make that true, the caller must test it, and call nextTick.
func (d *deadline) at(elapsed, due uint32) {
	if elapsed < due {
		d.ticks = min(d.ticks, due-elapsed)
	}
}

// after adds a timer that fires when the given number of ticks have passed. Like at, it ignores one with no time left.
func (d *deadline) after(ticks uint32) { d.at(0, ticks) }

// nextTick adds an action whose conditions already hold, so that the next tick takes it.
func (d *deadline) nextTick() { d.ticks = 1 }

// hasStartupWork reports whether the next step, whatever its input, will restore the state machine, write a new term or deliver
// committed entries. Every step ends by doing all three (finish), so only New leaves such work.
func (r *Raft) hasStartupWork() bool {
	l := &r.log

	// The state machine gets one batch of entries at a time. applyingIndex is the last entry that it has been given.
	machineIdle := l.applyingIndex == l.appliedIndex
	undelivered := l.commitIndex > l.applyingIndex
	fetching := r.awaitsReplay() // the next entry is being read from storage, and only InputFetched can deliver it
	delivers := machineIdle && undelivered && !fetching

	return r.restorePending || r.term != r.writtenTerm || delivers
}

// jitterDeadline mirrors handleTick, which reports a host that has supplied no random number for an election timeout.
func (r *Raft) jitterDeadline(d *deadline) {
	if r.jitterWanted {
		d.at(r.jitterTicks, r.cfg.ElectionTicks)
	}
}

// transferDeadline mirrors tickTransfer, which runs in every role while a leadership transfer is in progress. It aborts the
// transfer after failureTicks. Once it has sent the target a TimeoutNow, it repeats that after each heartbeat interval.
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
		d.after(untilStalledAlone)
	}

	// The estimate of the disk's latency halves at the end of each period, and stallTicks falls with it.
	if r.writeLatency() != 0 {
		period := latencyHalfLifeTimeouts * r.cfg.ElectionTicks
		intoPeriod := uint32((r.ticks - r.disk.measuredAt) % uint64(period))
		d.at(intoPeriod, period)
	}
}

// followerDeadline mirrors tickFollower, which acts in two cases:
//
//	condition                                                          action
//	electionDue: electionElapsed >= electionTimeout + patience         Campaign if it may. Otherwise forget the leader, or
//	                                                                   report once why it cannot campaign.
//	canElectItself: it is the only voter, and its last contact with    Campaign if it may.
//	a leader, if any, was ElectionTicks ago (contactTicks)
func (r *Raft) followerDeadline(d *deadline) {
	d.at(r.electionElapsed, r.electionTimeout+r.patience)

	if r.voters().Alone(r.cfg.ID) {
		d.at(r.contactTicks, r.cfg.ElectionTicks)
	}

	// One of those times has passed while the replica could not campaign, for example with a stalled disk, and now it can.
	if (r.electionDue() || r.canElectItself()) && r.mayCampaign() {
		d.nextTick()
	}
}

// forwardedDeadline mirrors tickForwarded, which runs while a follower waits for its leader to confirm reads. It refuses
// them when the oldest has waited for forwardedTimeouts election timeouts, and repeats its request after each heartbeat interval.
func (r *Raft) forwardedDeadline(d *deadline) {
	f := &r.follower.reads
	if f.counter == 0 {
		return // no ReadIndex request is in flight
	}

	d.at(f.oldestTicks(), forwardedTimeouts*r.cfg.ElectionTicks) // refuse the reads
	d.at(f.elapsedTicks, r.cfg.HeartbeatTicks)                   // repeat the request
}

// candidateDeadline mirrors tickCandidate, for a pre-candidate or a candidate. The first row that applies decides:
//
//	condition                                   action
//	the term is not durable yet                 None. The timers start when it is.
//	delayTicks > 0, and it may campaign         Count delayTicks down, and become a candidate at zero.
//	electionDue, and not awaitsVotes            Start over, or become a follower if it may not campaign.
//	elapsedTicks reaches a heartbeat interval   Repeat the vote requests.
//
// delayTicks is a random wait after a pre-vote that took long to win, which keeps several such winners from splitting the vote.
// awaitsVotes lets a candidate outlast its election timeout while it expects to win, because the votes may only be waiting for
// the voters' disks. It ends with a rejection that makes winning doubtful, or when electionElapsed reaches stallTicksMax.
//
// The first row has no early return here, because a deadline may be too early. It only guards the call of nextTick, which would
// otherwise wake the host with every tick until the write is done.
func (r *Raft) candidateDeadline(d *deadline) {
	c := &r.candidate
	if c.delayTicks > 0 && r.mayCampaign() {
		d.after(c.delayTicks)
		return
	}

	// The election timeout has passed while awaitsVotes held, and a rejection has since ended that.
	if r.durableTerm == r.term && r.electionDue() && !r.awaitsVotes() {
		d.nextTick()
	}

	d.at(c.elapsedTicks, r.cfg.HeartbeatTicks)            // repeat the vote requests
	d.at(r.electionElapsed, r.electionTimeout+r.patience) // start over, unless awaitsVotes holds
	if r.role == RoleCandidate {
		d.at(r.electionElapsed, r.stallTicksMax()) // awaitsVotes ends
	}
}

// leaderDeadline mirrors tickLeader, apart from what depends on the silence of peers:
//
//	counter            limit                further condition                                action
//	heartbeatElapsed   HeartbeatTicks       none                                             send heartbeats
//	noCommitTicks      noCommitTicksMax     only the others can commit (shouldYield)         step down
//	preferredTicks     preferredWaitTicks   a voter of higher priority is ready to lead,     transfer leadership to it
//	                                        and no transfer is in progress
//	untestedTicks      untestedTicksMax     none                                             append a no-op
//
// A response can make a further condition true after the limit has passed, so the next tick may have to act.
func (r *Raft) leaderDeadline(d *deadline) {
	d.at(r.lead.heartbeatElapsed, r.cfg.HeartbeatTicks) // sendHeartbeats

	// noCommitTicks is the time without a commit, and runs only while an entry is uncommitted.
	if r.cfg.yieldsWithoutCommits() && r.log.commitIndex < r.log.lastIndex() {
		d.at(r.lead.noCommitTicks, r.noCommitTicksMax())
	}
	if r.shouldYield() {
		d.nextTick()
	}

	// preferredVoter is zero until the limit has passed and such a voter is ready.
	d.at(r.lead.preferredTicks, r.preferredWaitTicks())
	if !r.transfer.active() && r.preferredVoter() != 0 {
		d.nextTick()
	}

	// untestedTicks runs while the leader waits for its own disk and a voter has nothing left to write. The no-op shows whether
	// that voter can still write (testPeerDisks).
	ticks, running := r.untestedTicks()
	if running {
		if ticks >= r.untestedTicksMax() {
			d.nextTick()
		}
		d.at(ticks, r.untestedTicksMax())
	}
}

// peersDeadline mirrors what tickLeader does about peers that are silent. QuietTicks is the time since a peer's last message.
// The leader steps down when the voters that still count for CheckQuorum are no quorum (hasActiveQuorum).
func (r *Raft) peersDeadline(d *deadline) {
	anyWiped := false
	for i := range r.lead.peers {
		p := &r.lead.peers[i]
		anyWiped = anyWiped || p.Lost

		d.at(p.QuietTicks, r.cfg.ElectionTicks) // the peer becomes quiet, and is dropped if it was removed (dropLeaving)
		d.at(p.QuietTicks, r.failureTicks())    // it stops counting for CheckQuorum
		if p.State == progress.Snapshot {
			d.at(p.QuietTicks, streamSilenceTimeouts*r.cfg.ElectionTicks) // its snapshot transfer is abandoned
		}
	}

	// A peer also stops counting for CheckQuorum when a response proves that its disk was wiped.
	if anyWiped && !r.hasActiveQuorum() {
		d.nextTick()
	}
}
