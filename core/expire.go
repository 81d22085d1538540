package core

import "github.com/seaworthy-raft/seaworthy/core/internal/progress"

// This file lets a model checker decide when timers expire. A host that serves clients needs none of it.

// Timer names a timer, or a group of timers, for Raft.Expire.
type Timer uint8

const (
	// TimerContact is the minimum election timeout after a message from a leader, during which a replica denies votes.
	TimerContact Timer = iota + 1
	// TimerElection is the election timeout of a replica that is not the leader. It includes TimerContact.
	TimerElection
	// TimerHeartbeat is every timer that repeats a message: a heartbeat, a vote request, a ReadIndex, a TimeoutNow or a
	// snapshot chunk.
	TimerHeartbeat
	// TimerPeer is the election timeout after which a leader considers a peer silent (CheckQuorum).
	TimerPeer
	// TimerRequest is the time after which a transfer or a forwarded read is given up.
	TimerRequest
)

// Expire moves a timer to its end while the replica's clock stays where it is. The next InputTick, which may have zero
// Ticks, acts on it. peer is the peer for TimerPeer, and is otherwise ignored. Expire does nothing if the timer is not
// running.
//
// Expire is for tests and model checkers. It breaks the promises on which leases rest.
func (r *Raft) Expire(t Timer, peer ReplicaID) {
	timeout, interval := r.cfg.ElectionTicks, r.cfg.HeartbeatTicks
	raise := func(ticks *uint32, to uint32, running bool) {
		if running {
			*ticks = max(*ticks, to)
		}
	}
	switch t {
	case TimerContact:
		r.contactTicks = timeout
	case TimerElection:
		r.contactTicks = timeout
		raise(&r.electionElapsed, r.electionTimeout+r.patience, r.role != RoleLeader)
		raise(&r.electionElapsed, r.stallTicksMax(), r.role == RoleCandidate) // see awaitsVotes
	case TimerHeartbeat:
		raise(&r.lead.heartbeatElapsed, interval, r.role == RoleLeader)
		raise(&r.candidate.elapsedTicks, interval, r.role == RolePreCandidate || r.role == RoleCandidate)
		raise(&r.follower.reads.elapsedTicks, interval, r.follower.reads.counter != 0)
		raise(&r.transfer.timeoutNowTicks, interval, r.transfer.timeoutNowSent)
		for i := range r.lead.peers {
			p := &r.lead.peers[i]
			raise(&p.Stream.AgeTicks, 2*interval<<chunkDoublings+2*p.Stream.TripTicks, p.State == progress.Snapshot)
		}
	case TimerPeer:
		if p := r.peer(peer); p != nil {
			raise(&p.QuietTicks, r.failureTicks(), peer != r.cfg.ID)
		}
	case TimerRequest:
		raise(&r.transfer.elapsedTicks, r.failureTicks(), r.transfer.active())
		raise(&r.follower.reads.ageTicks, 2*timeout, r.follower.reads.counter != 0)
	}
}

// SkipPreVote makes a pre-candidate a candidate, as if its pre-vote round had been won, and does nothing in other
// roles. Like Step, it resets out and fills it with the actions that the host must perform. The round's number is used
// again, so the host must have discarded the round's requests.
//
// SkipPreVote is for tests and model checkers, which can check elections in far fewer states without pre-votes.
func (r *Raft) SkipPreVote(out *Ready) {
	out.reset()
	if r.role != RolePreCandidate || r.halted != HaltNone {
		return
	}
	before := r.SoftState()
	r.appendedFrom = 0
	r.voteRounds--
	r.becomeCandidate(false, out)
	r.finish(&before, out)
}
