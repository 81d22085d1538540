package core

import "github.com/seaworthy-raft/seaworthy/core/quorum"

// A voter whose disk hangs still answers heartbeats, so CheckQuorum counts it. A leader that needs that voter commits
// nothing, and the healthy voters that hear the leader deny their votes to all others. Such a leader steps down if the
// others could form a quorum without it: those that have stored its pending entries, and those that it cannot reach.
//
// If they could not, as when all disks stall, it keeps leading, because it can still serve reads. It also does while the voters
// that it needs only catch up, however long that takes: the ones that it cannot reach may be dead, and the next leader would
// begin a snapshot anew. A voter does not catch up if it has just failed to store a snapshot, or if the leader has none for it.

// tickStuck counts the time for which entries have been pending, without a commit or any step towards one.
func (r *Raft) tickStuck(n uint32) {
	if r.cfg.yieldsWithoutCommits() && r.log.commitIndex < r.log.lastIndex() {
		r.lead.stuckTicks = saturatingAdd(r.lead.stuckTicks, n)
	}
}

// stuckTicksMax returns how long a leader waits for a commit. No disk that works takes longer for a write.
func (r *Raft) stuckTicksMax() uint32 { return r.stallTicksMax() + r.patience }

// blocksQuorum reports whether this leader must step down for the sake of the others.
func (r *Raft) blocksQuorum() bool {
	return r.lead.stuckTicks >= r.stuckTicksMax() && r.onlyOthersCanCommit(0)
}

// noteFailedSnapshot is called when a peer has received a whole snapshot, and could not store it. Its chunks have counted
// as progress, so the age of the pending entry takes the place of stuckTicks. The transfer starts over under any leader.
func (r *Raft) noteFailedSnapshot(id ReplicaID, out *Ready) {
	pending := r.log.at(max(r.log.commitIndex+1, r.lead.termStart))
	if pending == nil || !r.cfg.yieldsIfSnapshotCannotHelp() {
		return
	}
	// A learner holds up no commit. A voter with missing entries may be unable to elect another leader to repair it.
	if !r.voters().Has(id) || r.peer(id).Missing {
		return
	}
	if r.clock >= pending.Time+uint64(r.stuckTicksMax()) && r.onlyOthersCanCommit(id) {
		r.becomeFollower(out)
	}
}

// onlyOthersCanCommit reports whether this leader has no working quorum, while the other voters may have one. failed, unless
// it is zero, is a peer that counts as unfit whatever it reports.
func (r *Raft) onlyOthersCanCommit(failed ReplicaID) bool {
	commits := r.voters().Tally(func(id ReplicaID) quorum.Ballot {
		if id == r.cfg.ID {
			return ballotOf(!r.diskStalled())
		}
		catchesUp := id != failed && !r.peer(id).Unfit && !r.lacksSnapshotFor(id)
		return ballotOf(r.hasPending(id) || (r.activeBallot(id) == quorum.BallotYes && catchesUp))
	})
	others := r.voters().Tally(func(id ReplicaID) quorum.Ballot {
		if id == r.cfg.ID || r.peer(id).Lost {
			return quorum.BallotNo
		}
		// A voter with missing entries may be unable to elect the leader that has a snapshot for it.
		needsOtherLeader := r.lacksSnapshotFor(id) && !r.peer(id).Missing
		return ballotOf(r.keepsStoring(id) || needsOtherLeader || r.activeBallot(id) == quorum.BallotNo)
	})
	return commits != quorum.Won && others == quorum.Won
}

// lacksSnapshotFor reports whether a peer needs a snapshot, and this leader can neither send its latest one nor take another
// without a further commit.
func (r *Raft) lacksSnapshotFor(id ReplicaID) bool {
	if r.peer(id).Next > r.sendableBase() || !r.cfg.yieldsIfSnapshotCannotHelp() {
		return false
	}
	if s := &r.peer(id).Stream; s.Size > 0 && s.Offset == s.Size {
		return false // the peer has all of a snapshot, and is installing it
	}
	usable := !r.unreadable && !r.snapshot.IsMarker() && r.snapshot.Index >= r.sendableBase()
	replaceable := r.log.commitIndex > r.snapshot.Index && r.log.commitIndex >= r.ahead
	return !usable && !replaceable
}

// hasPending reports whether a peer has stored the next entry that this leader can commit. An entry of an earlier term may
// have been stored before its disk hung.
func (r *Raft) hasPending(id ReplicaID) bool {
	return r.matchOf(id) > uint64(r.log.commitIndex) && r.matchOf(id) >= uint64(r.lead.termStart)
}

// keepsStoring is like hasPending, but leaves out a peer whose disk may have stalled since.
func (r *Raft) keepsStoring(id ReplicaID) bool {
	p := r.peer(id)
	return r.hasPending(id) && (!p.Unfit || p.Match == r.log.lastIndex())
}

// noteCatchUp is called when a peer has stored more entries, or more of a snapshot.
func (r *Raft) noteCatchUp(id ReplicaID) {
	if r.lead.stuckTicks != 0 && r.voters().Has(id) && !r.hasPending(id) {
		r.lead.stuckTicks = 0
	}
}

func ballotOf(yes bool) quorum.Ballot {
	if yes {
		return quorum.BallotYes
	}
	return quorum.BallotNo
}
