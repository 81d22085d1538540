package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// CheckInvariants returns an error if the replica's state is inconsistent. It checks one replica at one moment; the
// simulator checks properties across time and across replicas. It is cheap enough to run after every step of a
// simulation.
func (r *Raft) CheckInvariants() error {
	for _, check := range &invariants {
		if broken := check.broken(r); broken {
			return fmt.Errorf("%w: %q: %+v", errInvariant, check.sentence, r.Status())
		}
	}
	return nil
}

var errInvariant = errors.New("core: invariant broken")

// invariants are pairs of a sentence and a check that reports whether it is broken.
var invariants = [...]struct {
	sentence string
	broken   func(r *Raft) bool
}{
	{"positions are ordered: base <= applied <= handed <= commit <= last, base <= persisted <= last", func(r *Raft) bool {
		l := &r.log
		restoring := r.snapshot.Index > l.appliedIndex // a snapshot waits to be loaded
		replaying := len(r.stored.runs) > 0 && r.stored.base.Index <= l.applyingIndex
		return (l.base.Index > l.appliedIndex && !restoring && !replaying) ||
			l.appliedIndex > l.applyingIndex || l.applyingIndex > l.commitIndex ||
			l.commitIndex > l.lastIndex() || l.persistedIndex > l.lastIndex() ||
			l.base.Index > l.persistedIndex
	}},
	{"the log reaches back to the snapshot, in memory or in storage", func(r *Raft) bool {
		s := &r.stored
		if len(s.runs) == 0 {
			return r.log.base.Index > r.snapshot.Index
		}
		return s.base.Index > s.compacted || s.compacted > r.snapshot.Index || s.runs[len(s.runs)-1].EntryID != r.log.base
	}},
	{"there is at most one page for each peer and for this replica, besides those that are being fetched", func(r *Raft) bool {
		for i := range r.pages {
			if g := &r.pages[i]; r.pageOf(g.id) != g || (g.pending == 0 && g.id != r.cfg.ID && r.peer(g.id) == nil) {
				return true
			}
		}
		return false
	}},
	{"no entry has a later term than the replica", func(r *Raft) bool {
		return r.log.last().Term > r.term || r.log.acceptTerm > r.term
	}},
	{"neither the term nor a durable vote is ever taken back", func(r *Raft) bool {
		return r.durableTerm > r.term || (r.durableTerm == r.term && r.durableVote != 0 && r.durableVote != r.vote)
	}},
	{"log time does not run ahead of the clock", func(r *Raft) bool {
		return r.log.lastTime() > r.clock+1 // see discountPartialTick
	}},
	{"a leader names itself as leader, voted for itself, and its term is durable", func(r *Raft) bool {
		return r.role == RoleLeader && (r.leader != r.cfg.ID || r.vote != r.cfg.ID || r.durableTerm != r.term)
	}},
	{"a candidate voted for itself", func(r *Raft) bool {
		return r.role == RoleCandidate && r.vote != r.cfg.ID
	}},
	{"a candidate knows no leader, and only a follower has forwarded reads", func(r *Raft) bool {
		return ((r.role == RolePreCandidate || r.role == RoleCandidate) && r.leader != 0) ||
			(r.role != RoleFollower && r.follower.reads.len() > 0)
	}},
	{"only a leader has peers, and only a candidate has ballots", func(r *Raft) bool {
		return (r.role == RoleLeader) != (len(r.lead.peers) > 0) ||
			(r.role != RolePreCandidate && r.role != RoleCandidate && len(r.candidate.ballots) > 0)
	}},
	{"every peer: match < next <= last+1, a window only in replicate, a stream only in snapshot", func(r *Raft) bool {
		for i := range r.lead.peers {
			if p := &r.lead.peers[i]; p.Match >= p.Next || (p.Next > r.log.lastIndex()+1 && p.ID != r.cfg.ID) ||
				(p.State != progress.Replicate && p.Window.Len() > 0) ||
				(p.State != progress.Snapshot && p.Stream.Size != 0) {
				return true
			}
		}
		return false
	}},
	{"every stream: offset <= next <= size, and a chunk is in flight until the peer has them all", func(r *Raft) bool {
		for i := range r.lead.peers {
			if s := &r.lead.peers[i].Stream; s.Offset > s.Next || s.Next > s.Size || (s.Offset == s.Next && s.Next < s.Size) {
				return true
			}
		}
		return false
	}},
	{"nothing is on its way to a peer without an append", func(r *Raft) bool {
		for i := range r.lead.peers {
			if w := &r.lead.peers[i].Window; w.Len() == 0 && w.Bytes() != 0 {
				return true
			}
		}
		return false
	}},
	{"a leader counts its own log only as far as it is durable", func(r *Raft) bool {
		if r.role != RoleLeader {
			return false
		}
		self := r.peer(r.cfg.ID)
		return self != nil && self.Match > r.log.persistedIndex
	}},
	{"a quorum holds everything that a leader has committed", func(r *Raft) bool {
		for i := range r.lead.peers {
			if r.lead.peers[i].Lost || r.lead.peers[i].MissingBoot != 0 {
				return false // that peer may have held the entries before it lost them
			}
		}
		return r.role == RoleLeader && r.log.commitIndex >= max(r.lead.termStart, r.latestConfiguration().Index) &&
			Index(r.voters().Reached(r.matchOf)) < r.log.commitIndex
	}},
	{"no read waits for a round that could begin now", func(r *Raft) bool {
		l := &r.lead
		return l.reads.next.len() > 0 && l.reads.out.len() == 0 && r.log.commitIndex >= l.termStart
	}},
	{"no read waits for a round that a quorum has answered", func(r *Raft) bool {
		return r.role == RoleLeader && r.lead.reads.out.len() > 0 &&
			r.lead.reads.round <= r.voters().Reached(r.roundOf)
	}},
	{"earlier rounds are in order, within their limit, and not yet answered by a quorum", func(r *Raft) bool {
		c := &r.lead.reads
		later := c.round
		for _, e := range slices.Backward(c.earlier) {
			if e.round >= later || e.index > c.index || e.round <= r.voters().Reached(r.roundOf) {
				return true
			}
			later = e.round
		}
		return len(c.earlier) >= readRoundsMax
	}},
	{"earlier requests are in order, within their limit, and have reads", func(r *Raft) bool {
		f := &r.follower.reads
		later := f.counter
		for _, q := range slices.Backward(f.earlier) {
			if q.counter >= later || len(q.tags) == 0 {
				return true
			}
			later = q.counter
		}
		return len(f.earlier) >= readRoundsMax
	}},
	{"a follower's reads wait for a request that is out", func(r *Raft) bool {
		f := &r.follower.reads
		return (f.len() > 0 && f.counter == 0) || (f.counter != 0 && len(f.sent) == 0)
	}},
	{"a leader's peers are the members, itself, and removed replicas that are marked as leaving", func(r *Raft) bool {
		if r.role != RoleLeader {
			return false
		}
		broken := false
		r.latestConfiguration().Each(func(id ReplicaID) { broken = broken || r.peer(id) == nil })
		for i := range r.lead.peers {
			p := &r.lead.peers[i]
			broken = broken || p.Leaving != (!r.latestConfiguration().Has(p.ID) && p.ID != r.cfg.ID)
		}
		return broken
	}},
	{"configurations are in the order of their entries, and none is after the end of the log", func(r *Raft) bool {
		for i := range r.configurations {
			c := &r.configurations[i]
			if c.Index > r.log.lastIndex() || (i > 0 && c.Index <= r.configurations[i-1].Index) {
				return true
			}
		}
		return false
	}},
	{"at most one configuration appended by this leader is uncommitted", func(r *Raft) bool {
		n := 0
		for i := range r.configurations {
			if r.role == RoleLeader && r.configurations[i].Index > max(r.log.commitIndex, r.lead.termStart) {
				n++
			}
		}
		return n > 1
	}},
	{"a transfer ends within an election timeout and the patience", func(r *Raft) bool {
		return r.transfer.active() && r.transfer.elapsedTicks >= r.failureTicks()
	}},
	{"waiting reads stay within their limit", func(r *Raft) bool {
		n := uint32(r.lead.reads.len())
		return n > r.cfg.Limits.Reads || uint32(r.follower.reads.len()) > r.cfg.Limits.Reads
	}},
}
