package core

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// Linearizable reads with ReadIndex (dissertation §6.4). The leader records its commit index and confirms with a round
// of heartbeats that it was still the leader after the read arrived. The read may then be answered once the state
// machine has applied that index. Reads that arrive during a round share the next one, which the host may begin early;
// see overlap.go.
//
// A round is identified by the term and a counter that restarts with each term. A term has one leader, and a replica
// leads a term at most once, so responses to different rounds cannot be confused.
//
// A lease avoids the round (§6.4.1). A follower that receives a message from the leader promises not to vote for
// another replica for an election timeout. While a quorum is bound by that promise, no other leader can have committed
// anything. A transfer overrides the promise, because the target requests votes regardless, so a leader that has sent
// TimeoutNow holds no lease for the rest of its term. A restarted replica keeps its promise by treating startup as
// contact with a leader.

// confirmedReads holds the leader's pending reads: out is the latest round in flight, and next waits for the following
// round. A new round takes over all waiting reads at once, so there is no per-read work before confirmation.
type confirmedReads struct {
	round uint64 // the latest round begun
	index Index  // the commit index at its beginning
	out   sharedReads
	next  sharedReads
	// earlier holds the other rounds in flight, oldest first.
	earlier []earlierRound
}

// sharedReads are the reads that share a round.
type sharedReads struct {
	tags []uint64 // of reads by this replica's own clients
	// requests are from followers. There is at most one per follower, because the response to its latest also covers its
	// earlier ones.
	requests []ReadID
}

func (s *sharedReads) len() int { return len(s.tags) + len(s.requests) }

func (s *sharedReads) clone() sharedReads {
	return sharedReads{append([]uint64(nil), s.tags...), append([]ReadID(nil), s.requests...)}
}

func (s *sharedReads) reset() { s.tags, s.requests = s.tags[:0], s.requests[:0] }

// of returns the request of replica id, or nil.
func (s *sharedReads) of(id ReplicaID) *ReadID {
	for i := range s.requests {
		if s.requests[i].Replica == id {
			return &s.requests[i]
		}
	}
	return nil
}

// len returns what counts towards Limits.Reads. The requests in earlier rounds do not, so that a follower's overlapping
// requests leave the same capacity for others as requests in sequence.
func (c *confirmedReads) len() int {
	n := c.out.len() + c.next.len()
	for i := range c.earlier {
		n += len(c.earlier[i].reads.tags)
	}
	return n
}

// all returns the reads of each round, oldest first, and then those that wait for one.
func (c *confirmedReads) all() (all []*sharedReads) {
	for i := range c.earlier {
		all = append(all, &c.earlier[i].reads)
	}
	return append(all, &c.out, &c.next)
}

// inFlight reports whether a round in flight has this request, or a later one of the same follower.
func (c *confirmedReads) inFlight(id ReadID) bool {
	has := func(s *sharedReads) bool {
		o := s.of(id.Replica)
		return o != nil && !id.After(*o)
	}
	return has(&c.out) || slices.ContainsFunc(c.earlier, func(e earlierRound) bool { return has(&e.reads) })
}

// forwardedReads holds a follower's pending reads. A ReadIndex request covers all reads that were waiting when it was
// first sent. Only the latest request is retransmitted.
type forwardedReads struct {
	sent         []uint64 // tags of the reads that the latest request is for
	next         []uint64 // tags of the reads that came after it
	counter      uint64   // of the latest request; zero: none is in flight
	elapsedTicks uint32   // since it was last sent
	ageTicks     uint32   // since it was first sent
	// earlier holds the other requests in flight, oldest first.
	earlier []earlierRequest
}

func (f *forwardedReads) len() int {
	n := len(f.sent) + len(f.next)
	for i := range f.earlier {
		n += len(f.earlier[i].tags)
	}
	return n
}

func (r *Raft) handleRead(in *Input, out *Ready) {
	tag := in.Tag
	switch {
	case r.role == RoleLeader && in.Lease && r.leaseHolds(in.LeaseDriftPPM):
		out.Reads = append(out.Reads, ReadReady{tag, r.log.commitIndex, true})
	case r.role == RoleLeader:
		reads := &r.lead.reads
		if uint32(reads.len()) >= r.cfg.Limits.Reads {
			r.refuse(out, tag, RefusedReadsFull)
			return
		}
		reads.next.tags = append(reads.next.tags, tag)
		r.startRound(out)
	case r.leader == 0:
		r.refuse(out, tag, RefusedNoLeader)
	case uint32(r.follower.reads.len()) >= r.cfg.Limits.Reads:
		r.refuse(out, tag, RefusedReadsFull)
	default:
		r.follower.reads.next = append(r.follower.reads.next, tag)
		r.forwardReads(out)
	}
}

// Leased reports whether this replica is the leader and holds a lease, so that it would confirm a read with Input.Lease
// immediately. driftPPM is as in Input.LeaseDriftPPM.
func (r *Raft) Leased(driftPPM uint32) bool { return r.role == RoleLeader && r.leaseHolds(driftPPM) }

// leaseHolds reports whether no other replica can have been elected. A quorum has received recent messages from this
// leader, and has thereby promised not to vote for another replica for at least leaseTicks on its own clocks. driftPPM
// bounds the drift between clocks. Clocks are read in whole ticks, so each side may be off by one.
func (r *Raft) leaseHolds(driftPPM uint32) bool {
	if r.lead.leaseVoid || r.log.commitIndex < r.lead.termStart {
		return false
	}
	from := r.voters().Reached(r.leaseOf)
	if from <= r.lead.leaseAfter {
		return false
	}
	const million = 1_000_000
	elapsed, timeout := r.lead.ticks-from, uint64(r.leaseTicks)
	return elapsed < timeout && (elapsed+1)*(million+uint64(driftPPM)) <= (timeout-1)*million
}

func (r *Raft) leaseOf(id ReplicaID) uint64 {
	if id == r.cfg.ID {
		return r.lead.ticks
	}
	return r.peer(id).LeaseFrom
}

// startRound starts a round for the waiting reads, unless one is in flight or the leader does not know the commit index
// yet.
func (r *Raft) startRound(out *Ready) {
	reads := &r.lead.reads
	if reads.next.len() == 0 || reads.out.len() > 0 || r.log.commitIndex < r.lead.termStart {
		return
	}
	r.advanceRound()
	r.sendHeartbeats(out)
	r.confirmReads(out)
}

// advanceRound gives the waiting reads a new round, which the leader itself has answered. out must be empty.
func (r *Raft) advanceRound() {
	reads := &r.lead.reads
	reads.round++
	reads.index = r.log.commitIndex
	reads.out, reads.next = reads.next, reads.out
	if self := r.peer(r.cfg.ID); self != nil {
		self.Round = reads.round
	}
}

// noteAnswer records that p, still in this term, has answered a message of that round, sent
// at that time (leaderState.ticks). Zero stands for none: some answers name neither.
func (r *Raft) noteAnswer(p *progress.Progress, round, sent uint64, out *Ready) {
	p.LeaseFrom = max(p.LeaseFrom, sent)
	if round > p.Round {
		p.Round = round
		r.confirmReads(out)
	}
}

// confirmReads releases the reads whose round a quorum has answered.
func (r *Raft) confirmReads(out *Ready) {
	r.confirmEarlierRounds(out)

	reads := &r.lead.reads
	if reads.out.len() == 0 || reads.round > r.voters().Reached(r.roundOf) {
		return
	}
	r.grantReads(&reads.out, reads.index, out)
	reads.out.reset()
	r.startRound(out)
}

func (r *Raft) grantReads(s *sharedReads, index Index, out *Ready) {
	for _, tag := range s.tags {
		out.Reads = append(out.Reads, ReadReady{tag, index, false})
	}
	for _, id := range s.requests {
		resp := &r.message(out, KindReadIndexResponse, id.Replica, false).ReadIndexResponse
		resp.ID, resp.Index = id, index
	}
}

func (r *Raft) roundOf(id ReplicaID) uint64 { return r.peer(id).Round }

// refuseReads refuses the reads of a leader that has stepped down: it can no longer be
// known whether it still led when they came in.
func (r *Raft) refuseReads(out *Ready) {
	for _, s := range r.lead.reads.all() {
		for _, tag := range s.tags {
			r.refuse(out, tag, RefusedLeadershipLost)
		}
		for _, id := range s.requests {
			r.refuseRequest(out, id, RefusedLeadershipLost)
		}
	}
}

// handleReadIndex accepts a follower's request. Followers retransmit, because the response may be lost. A request that
// is no newer than a pending one is ignored, even if the queue is full.
func (r *Raft) handleReadIndex(m *Message, out *Ready) {
	id, reads := m.ReadIndex.ID, &r.lead.reads
	if r.role != RoleLeader {
		r.refuseRequest(out, id, RefusedNotLeader)
		return
	}
	r.noteContact(m)
	if reads.inFlight(id) {
		return
	}
	switch o := reads.next.of(id.Replica); {
	case o != nil:
		if id.After(*o) {
			*o = id
		}
	case uint32(reads.len()) >= r.cfg.Limits.Reads:
		r.refuseRequest(out, id, RefusedReadsFull)
		return
	default:
		reads.next.requests = append(reads.next.requests, id)
	}
	r.startRound(out)
}

func (r *Raft) refuseRequest(out *Ready, id ReadID, reason RefusalReason) {
	resp := &r.message(out, KindReadIndexResponse, id.Replica, false).ReadIndexResponse
	resp.ID, resp.Refused = id, reason
}

// forwardReads sends one request for all waiting reads, unless one is in flight.
func (r *Raft) forwardReads(out *Ready) {
	f := &r.follower.reads
	if f.counter != 0 || len(f.next) == 0 {
		return
	}
	r.readCounter++
	f.counter = r.readCounter
	f.ageTicks = 0
	f.sent, f.next = f.next, f.sent[:0]
	r.sendForwarded(out)
}

func (r *Raft) sendForwarded(out *Ready) {
	r.follower.reads.elapsedTicks = 0
	r.message(out, KindReadIndex, r.leader, false).ReadIndex.ID =
		ReadID{Replica: r.cfg.ID, Boot: r.cfg.Boot, Counter: r.follower.reads.counter}
}

// forwardedTimeouts is the number of election timeouts for which a follower waits for its leader to confirm a read.
const forwardedTimeouts = 2

// tickForwarded retransmits the latest request, and gives up once the oldest has waited for twice ElectionTicks: the
// leader may be able to send but not to receive.
func (r *Raft) tickForwarded(n uint32, out *Ready) {
	f := &r.follower.reads
	if f.counter == 0 {
		return
	}
	f.elapsedTicks = saturatingAdd(f.elapsedTicks, n)
	f.ageTicks = saturatingAdd(f.ageTicks, n)
	for i := range f.earlier {
		f.earlier[i].ageTicks = saturatingAdd(f.earlier[i].ageTicks, n)
	}
	switch {
	case f.oldestTicks() >= forwardedTimeouts*r.cfg.ElectionTicks:
		r.refuseForwarded(out, RefusedTimeout)
	case f.elapsedTicks >= r.cfg.HeartbeatTicks:
		r.sendForwarded(out)
	}
}

// forwardedDeadline mirrors tickForwarded, which runs while a follower waits for its leader to confirm reads. It refuses
// them when the oldest has waited for forwardedTimeouts election timeouts, and repeats its request after each heartbeat interval.
func (r *Raft) forwardedDeadline(d *deadline) {
	f := &r.follower.reads
	if f.counter == 0 {
		return // no ReadIndex request is in flight
	}

	d.addTimer(f.oldestTicks(), forwardedTimeouts*r.cfg.ElectionTicks) // refuse the reads
	d.addTimer(f.elapsedTicks, r.cfg.HeartbeatTicks)                   // repeat the request
}

// handleReadIndexResponse confirms or refuses the reads of the requests that the response covers. It ignores late
// responses.
func (r *Raft) handleReadIndexResponse(m *Message, out *Ready) {
	a, f := &m.ReadIndexResponse, &r.follower.reads
	if f.counter == 0 || a.ID.Boot != r.cfg.Boot || a.ID.Replica != r.cfg.ID || m.Term < r.term {
		return
	}
	r.answerEarlierRequests(a, out)
	if !covers(a, f.counter) {
		return
	}
	r.answerForwarded(f.sent, a, out)
	f.dropLatest()
	r.forwardReads(out)
}

func (r *Raft) answerForwarded(tags []uint64, a *ReadIndexResponse, out *Ready) {
	for _, tag := range tags {
		if a.Refused == RefusedNone {
			out.Reads = append(out.Reads, ReadReady{tag, a.Index, false})
		} else {
			r.refuse(out, tag, a.Refused)
		}
	}
}

func (r *Raft) refuseForwarded(out *Ready, reason RefusalReason) {
	f := &r.follower.reads
	refusal := ReadIndexResponse{Refused: reason}
	for _, q := range f.earlier {
		r.answerForwarded(q.tags, &refusal, out)
	}
	r.answerForwarded(f.sent, &refusal, out)
	r.answerForwarded(f.next, &refusal, out)
	*f = forwardedReads{sent: f.sent[:0], next: f.next[:0]}
}
