package core

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// The last resort of a leader that is about to lose its quorum.
//
// A promotion waits until the learner has caught up, which can take minutes. Say that replica 1 leads {1, 2}, and 2 fails
// permanently while learner 4 is applying the log. If 1 stepped down, no replica could ever be elected, although 1 and 4 have
// every entry. So a leader that fails CheckQuorum first carries out its plan, if that leaves a working quorum. Here it appends
// {1, 2, 4}, which takes effect at once, and commits that entry with 4.
//
// # Why this is safe
//
// The step skips only the wait for the learner, which serves availability (dissertation §4.2.1). Safety rests on three other
// conditions (§4.1), which hold as for any promotion. None needs the present quorum to respond:
//
//  1. The leader has committed the present configuration, and an entry of its own term (changeRefused). So no other leader can
//     be elected under an earlier configuration, or under a rival one from an earlier term.
//  2. Every new quorum overlaps every present one. Configuration.Enter ensures that: its result differs by one voter at most, or
//     is joint. A joint one needs the quorum that has just failed, so mayContinuePlan rejects it.
//  3. Commits, reads and leases count real acknowledgements from a new quorum. The leader's opinion of who is active counts for
//     none of them, so it may be wrong.
//
// For example, 1 leads {1, 2, 3, 4} in term 7, and appends {1, 2, 3, 4, 5} because 3 and 4 are silent. Unknown to it, they have
// elected 3 in term 8. That took three of the four votes, so 2 has voted too, and rejects the appends of term 7. Replicas 1 and 5
// are no majority of five, so 1 commits nothing and confirms no read. If 2 stores the entry before it is asked for its vote, its
// log is longer than those of 3 and 4, and it elects neither.
//
// # Limits
//
// One more voter restores a quorum only if exactly half of the voters are active. The quorum then keeps its size, so the step
// does no harm if the silent voters return. The learner must respond and still store entries, and commits wait until it has
// the whole log. The step cannot help if the leader itself fails, during a leadership transfer, before the plan is committed, or if
// the plan needs a joint configuration, as when it also drops a voter.

// maybePromoteToKeepQuorum is called when this leader fails CheckQuorum. It carries out the plan if that is allowed and leaves
// a working quorum, whether or not the learner has applied the log.
func (r *Raft) maybePromoteToKeepQuorum(out *Ready) {
	c := r.latestConfiguration()
	if len(c.Planned) == 0 || c.IsJoint() || r.changeRefused() != RefusedNone {
		return
	}

	// With more than two voters, the silent ones may be cut off only from this leader, and could then elect another. A learner
	// that still needs minutes to store the log would keep this leader in place for that long, without a commit.
	if len(c.Voters) > 2 && r.learnerLacksCommitted() {
		return
	}

	next := c.Enter()
	if r.mayContinuePlan(&next) {
		r.appendConfiguration(next, out)
	}
}

// learnerLacksCommitted reports whether a learner whose promotion is planned has not stored all committed entries.
func (r *Raft) learnerLacksCommitted() bool {
	return slices.ContainsFunc(r.lead.peers, func(p progress.Progress) bool {
		return r.latestConfiguration().Promotes(p.ID) && p.Match < r.log.commitIndex
	})
}
