package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// A disk that is emptied, or put back to an older state, under the same replica id breaks
// the one promise that everything else rests on: what was acknowledged stays. No protocol
// can make that safe by itself, because votes and entries that no other replica has may be
// gone. What can be done is to notice it soon, and to exclude the replica from then on.
//
// A leader has proof in two cases, whichever part of the disk was lost:
//
//   - The replica's answer shows that it lacks entries which it has acknowledged in this
//     term: it rejects an append although it has acknowledged the entry before it, or names
//     an earlier index as the end of its log, or (when it rejects a later append) as the
//     last that may match. In addition, the append left after the leader had learnt of the
//     acknowledgement, or the answer is of a later boot than all acknowledgements. During a
//     term only its leader truncates a log, and never what was acknowledged; so a disk that
//     keeps everything never leads to such an answer, in whatever order messages arrive.
//   - The replica answers in an earlier boot than the leader has heard of, and the message
//     it answers left after the leader had heard of the later boot. Boot numbers grow with
//     each start, so a replica that starts later cannot have a smaller one.
//
// From then on the replica is part of no quorum: not for matches, contact, rounds of reads
// or leases. The leader sends it no entries, does not ask it to take over, and tells it of
// the loss. A replica that was told does not vote, campaign or take entries until it is
// restarted, and tells every leader that does not know. So it is as good as crashed, which
// Raft survives as long as the others include a majority of all voters. An operator removes
// it, and adds a new replica under a new id.
//
// What remains is the time between its start and the proof. It votes for nobody within the
// first election timeout (hearsLeader), and by then a leader that is in touch with it has
// its proof. If there is no leader, or only one that had not heard of this replica in its
// own term, nobody notices: a replica whose disk was lost must never be started under its
// old id while there is no leader (see State).
//
// Nor is there proof if the older state is one that missed entries (missing.go). The leader
// takes all that the replica lacks for that damage, and sends it again. Meanwhile the replica
// counts for no commit, but it may vote for a candidate that lacks what it has forgotten.

// countsForNothing examines an answer to an append for proof that its sender has lost what
// it had, and reports whether there is proof, from this answer or an earlier one.
func (r *Raft) countsForNothing(m *Message, out *Ready) bool {
	p := r.peer(m.From)
	if r.role != RoleLeader || m.Term != r.term || p == nil {
		return false
	}
	a := &m.AppendEntriesResponse
	lacks := a.Reject && a.Prev <= p.Match || a.Hint.Index < p.Match
	forgot := lacks && p.Match > 0 && a.Sent > 0 &&
		(a.Sent > p.MatchSince || m.Boot > p.Boot)
	reborn := m.Boot < p.Boot && a.Sent > p.BootSince
	if (forgot || reborn || a.Lost) && !p.Lost {
		p.BecomeLost()
		out.Events = append(out.Events, Event{EventDiskLost, p.ID})
		r.releaseSending(out)
		if p.ID == r.transfer.target {
			r.targetUnfit(out)
		}
		return true
	}
	return p.Lost
}

// tellLoss sends a replica that has lost its disk a heartbeat that tells it so.
func (r *Raft) tellLoss(p *progress.Progress, out *Ready) {
	a := &r.message(out, KindAppendEntries, p.ID, false).AppendEntries
	a.Round, a.Sent, a.Lost = r.lead.reads.round, r.lead.ticks, true
}

// learnLoss excludes this replica, because its leader has proof that this disk has lost
// what it held.
func (r *Raft) learnLoss(out *Ready) {
	if !r.lost {
		r.lost = true
		out.Events = append(out.Events, Event{EventDiskLost, r.cfg.ID})
	}
}
