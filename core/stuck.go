package core

import "github.com/seaworthy-raft/seaworthy/core/quorum"

// A voter whose disk hangs still answers heartbeats, so CheckQuorum counts it. A leader that needs that voter commits
// nothing, and the healthy voters that hear the leader deny their votes to all others. Such a leader steps down if the
// others could form a quorum without it: those that have stored its pending entries, and those that it cannot reach.
//
// If they could not, as when all disks stall, it keeps leading, because it can still serve reads.

// tickStuck counts the time for which entries have been pending without any commit.
func (r *Raft) tickStuck(n uint32) {
	if r.cfg.follows(rulesOfV06) && r.log.commitIndex < r.log.lastIndex() {
		r.lead.stuckTicks = saturatingAdd(r.lead.stuckTicks, n)
	}
}

// stuckTicksMax returns how long a leader waits for a commit. No disk that works takes longer for a write.
func (r *Raft) stuckTicksMax() uint32 { return r.stallTicksMax() + r.patience }

// blocksQuorum reports whether this leader must step down for the sake of the others.
func (r *Raft) blocksQuorum() bool {
	if r.lead.stuckTicks < r.stuckTicksMax() {
		return false
	}

	// An entry of an earlier term may have been stored before the disk hung.
	pending := max(r.log.commitIndex+1, r.lead.termStart)
	return r.voters().Tally(func(id ReplicaID) quorum.Ballot {
		p := r.peer(id)
		if id != r.cfg.ID && !p.Lost && (r.activeBallot(id) == quorum.BallotNo || r.matchOf(id) >= uint64(pending)) {
			return quorum.BallotYes
		}
		return quorum.BallotNo
	}) == quorum.Won
}
