package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// NextDeadline returns the number of ticks, at least 1, until this replica's next timer may fire. An idle host may
// sleep for that long and then deliver the ticks in a single input. If another input arrives sooner, the host must
// deliver the elapsed ticks first; see InputTick.
func (r *Raft) NextDeadline() uint32 {
	l := &r.log
	applies := l.applyingIndex == l.appliedIndex && l.commitIndex > l.applyingIndex && !r.awaitsReplay()
	if r.restorePending || r.term != r.writtenTerm || applies {
		return 1 // the first step after startup delivers the recovered state
	}
	d := deadline{next: ^uint32(0)}
	timeout := r.cfg.ElectionTicks
	if r.writePending() && !r.diskStalledAlone() {
		d.at(r.disk.waitTicks, r.stallTicksMax())
		if left := r.stallTicks() - r.disk.aloneTicks(); left <= r.peerAheadTicks() {
			d.at(0, left)
		}
		if r.writeLatency() != 0 {
			// The estimate of the disk's latency halves at the end of each period, and the threshold of a stall falls with it.
			period := latencyHalfLifeTimeouts * timeout
			d.at(uint32((r.ticks-r.disk.measuredAt)%uint64(period)), period)
		}
	}
	if r.jitterWanted {
		d.at(r.jitterTicks, timeout)
	}
	if h := &r.transfer; h.active() {
		d.at(h.elapsedTicks, r.failureTicks())
		if h.timeoutNowSent {
			d.at(h.timeoutNowTicks, r.cfg.HeartbeatTicks)
		}
	}
	switch r.role {
	case RoleFollower:
		if (r.electionDue() || r.canElectItself()) && r.mayCampaign() {
			d.next = 1
		}
		if r.voters().Alone(r.cfg.ID) {
			d.at(r.contactTicks, timeout)
		}
		d.at(r.electionElapsed, r.electionTimeout+r.patience)
		if f := &r.follower.reads; f.counter != 0 {
			d.at(f.elapsedTicks, r.cfg.HeartbeatTicks)
			d.at(f.oldestTicks(), 2*timeout)
		}
	case RolePreCandidate, RoleCandidate:
		if delay := r.candidate.delayTicks; delay > 0 && r.mayCampaign() {
			d.at(0, delay) // it has won the pre-vote, and does nothing else until then
			break
		}
		if r.durableTerm == r.term && r.electionDue() && !r.awaitsVotes() {
			d.next = 1 // a vote that it was waiting for was rejected
		}
		d.at(r.electionElapsed, r.electionTimeout+r.patience)
		if r.role == RoleCandidate {
			d.at(r.electionElapsed, r.stallTicksMax())
		}
		d.at(r.candidate.elapsedTicks, r.cfg.HeartbeatTicks)
	case RoleLeader:
		d.at(r.lead.heartbeatElapsed, r.cfg.HeartbeatTicks)
		d.at(r.lead.preferredTicks, r.preferredWaitTicks())
		if r.cfg.yieldsWithoutCommits() && l.commitIndex < l.lastIndex() {
			d.at(r.lead.noCommitTicks, r.noCommitTicksMax())
		}
		if ticks, ok := r.untestedTicks(); ok {
			d.at(min(ticks, r.untestedTicksMax()-1), r.untestedTicksMax())
		}
		if r.shouldYield() {
			d.next = 1 // another voter has stored the pending entries
		}
		lost := false
		for i := range r.lead.peers {
			p := &r.lead.peers[i]
			lost = lost || p.Lost
			d.at(p.QuietTicks, timeout)
			d.at(p.QuietTicks, r.failureTicks())
			if p.State == progress.Snapshot {
				d.at(p.QuietTicks, 2*timeout)
			}
		}
		if lost && !r.hasActiveQuorum() {
			d.next = 1 // its quorum depended on a replica whose disk is now known to be lost
		}
		if !r.transfer.active() && ((r.diskStalledAlone() && r.bestVoter(0) != nil) || r.preferredVoter() != 0) {
			d.next = 1 // a transfer target may be available
		}
	}
	return d.next
}

// deadline is the earliest of several timers.
type deadline struct{ next uint32 }

// at adds a timer that has run for elapsed ticks and fires at due. A timer that is past due
// is ignored: it acts when something else happens.
func (d *deadline) at(elapsed, due uint32) {
	if elapsed < due {
		d.next = min(d.next, due-elapsed)
	}
}
