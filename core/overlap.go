package core

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// A read that arrives during a ReadIndex round waits for that round and then for its own. InputOverlapReads begins the
// next round early, and at a follower sends the next request early. The host decides when, because the useful intervals
// are much shorter than a tick.
//
// The rule of §6.4 is unchanged: each read has a round that began after its arrival. Both kinds of response are
// cumulative, so a lost one needs no retransmission if a later one arrives:
//
//   - A peer that answers round n was still in this term after all rounds up to n had begun.
//   - The leader grants request n after a round that began after that request was sent, and therefore after the reads of
//     all earlier requests had arrived. Its index is high enough for them too.
//
// The messages are the same as without overlap, so a peer need not know about it.

// readRoundsMax bounds the rounds that a leader has in flight, and the requests that a follower has.
const readRoundsMax = 64

// earlierRound is a round in flight, after which another has begun.
type earlierRound struct {
	round uint64
	index Index // the commit index at its beginning
	reads sharedReads
}

// earlierRequest is a follower's request in flight, after which another was sent.
type earlierRequest struct {
	counter  uint64
	ageTicks uint32 // since it was first sent
	tags     []uint64
}

// CanOverlapReads reports whether InputOverlapReads would have an effect: reads wait behind a round or a request, and
// another may be in flight.
func (r *Raft) CanOverlapReads() bool {
	if c := &r.lead.reads; r.role == RoleLeader {
		return c.next.len() > 0 && c.out.len() > 0 && len(c.earlier)+1 < readRoundsMax
	}
	f := &r.follower.reads
	return len(f.next) > 0 && len(f.earlier)+1 < readRoundsMax
}

func (r *Raft) handleOverlapReads(out *Ready) {
	switch {
	case !r.CanOverlapReads():
	case r.role == RoleLeader:
		r.overlapRound(out)
	default:
		r.overlapRequest(out)
	}
}

// overlapRound begins a round while others are in flight. Unlike sendHeartbeats, it repeats no probe, entry or snapshot
// chunk, because rounds now come much faster than the responses to those. It therefore leaves the heartbeat timer running.
func (r *Raft) overlapRound(out *Ready) {
	reads := &r.lead.reads
	reads.earlier = append(reads.earlier, earlierRound{reads.round, reads.index, reads.out})
	reads.out = sharedReads{}
	r.advanceRound()

	for i := range r.lead.peers {
		switch p := &r.lead.peers[i]; {
		case p.ID == r.cfg.ID, p.Lost:
		case p.State == progress.Replicate && p.Next > r.log.base.Index:
			r.sendAppend(p, nil, out)
		default:
			r.sendBareHeartbeat(p, out) // its response causes no probe
		}
	}
}

// confirmEarlierRounds releases the reads of the earlier rounds that a quorum has answered.
func (r *Raft) confirmEarlierRounds(out *Ready) {
	reads := &r.lead.reads
	if len(reads.earlier) == 0 {
		return
	}

	answered, n := r.voters().Reached(r.roundOf), 0
	for ; n < len(reads.earlier) && reads.earlier[n].round <= answered; n++ {
		r.grantReads(&reads.earlier[n].reads, reads.earlier[n].index, out)
	}
	reads.earlier = slices.Delete(reads.earlier, 0, n)
}

// overlapRequest sends a request while others are in flight.
func (r *Raft) overlapRequest(out *Ready) {
	f := &r.follower.reads
	f.earlier = append(f.earlier, earlierRequest{f.counter, f.ageTicks, f.sent})
	f.sent, f.counter = nil, 0
	r.forwardReads(out)
}

// answerEarlierRequests confirms or refuses the reads of the earlier requests that a response covers.
func (r *Raft) answerEarlierRequests(a *ReadIndexResponse, out *Ready) {
	f := &r.follower.reads
	f.earlier = slices.DeleteFunc(f.earlier, func(q earlierRequest) bool {
		if !covers(a, q.counter) {
			return false
		}
		r.answerForwarded(q.tags, a, out)
		return true
	})
}

// covers reports whether a response decides the request with that counter. A leader that has no capacity for one request
// still serves those that it has accepted before.
func covers(a *ReadIndexResponse, counter uint64) bool {
	return counter == a.ID.Counter || (counter < a.ID.Counter && a.Refused != RefusedReadsFull)
}

// awaits reports whether a grant of the request with that counter would confirm any reads.
func (f *forwardedReads) awaits(counter uint64) bool {
	if len(f.earlier) > 0 {
		return counter >= f.earlier[0].counter
	}
	return f.counter != 0 && counter >= f.counter
}

// dropLatest forgets the latest request. The one before it, if any, takes its place and is retransmitted.
func (f *forwardedReads) dropLatest() {
	f.sent, f.counter = f.sent[:0], 0
	if n := len(f.earlier); n > 0 {
		q := f.earlier[n-1]
		f.earlier = slices.Delete(f.earlier, n-1, n)
		f.sent = q.tags
		f.counter = q.counter
		f.ageTicks = q.ageTicks
	}
}

// oldestTicks returns the age of the oldest request in flight.
func (f *forwardedReads) oldestTicks() uint32 {
	if len(f.earlier) == 0 {
		return f.ageTicks
	}
	return max(f.ageTicks, f.earlier[0].ageTicks) // Expire raises only the former
}

func cloneRounds(rounds []earlierRound) (c []earlierRound) {
	for _, e := range rounds {
		c = append(c, earlierRound{e.round, e.index, e.reads.clone()})
	}
	return c
}

func cloneRequests(requests []earlierRequest) (c []earlierRequest) {
	for _, q := range requests {
		c = append(c, earlierRequest{q.counter, q.ageTicks, slices.Clone(q.tags)})
	}
	return c
}
