package core

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/core/quorum"
)

// The health of peers.
//
// Several decisions of a leader ask whether it can rely on a peer. That the peer responds is not always enough: a voter whose
// disk hangs still answers heartbeats. This file turns what the leader knows of a peer into one set of facts, peerHealth, and
// each decision names the facts that it needs.
//
// The invariant is that these decisions affect only liveness. They say whether a leader stays, to whom it hands over, and when
// it changes the membership. Commits and reads count real acknowledgements, and never consult a peerHealth.
//
// # Which decision uses which fact
//
// The facts are the fields of peerHealth, below. This file makes the decisions that ask for a quorum of healthy voters:
//
//	decision                         a voter counts if it is   unless it is
//	keep leading (CheckQuorum)       active
//	begin a membership change        active                    missing, or stoppedStoring
//	the same, if a voter is missing  active and heard          missing, or stoppedStoring
//	continue a plan                  active and heard          missing, or stoppedStoring
//
// A change that adds a voter first adds it as a learner. The rest of the change, the plan, waits in the configuration until that
// learner has caught up. Until then the learner is a planned voter (Configuration.Promotes).
//
// The rows differ because their mistakes have different costs. A leader that steps down in error interrupts every client, so
// CheckQuorum gives a peer the benefit of every doubt. A configuration without a working quorum can stop the cluster until a
// replica returns, so a change gives almost none.
//
// The remaining facts serve decisions that their own files explain: blocked.go and joining.go (further conditions for a new
// configuration), transfer.go and priority.go (the choice of a successor), and stuck.go (stepping down when nothing commits).
//
// # Example
//
// The election timeout is 30 ticks, and replica 1 leads the voters {1, 2, 3}. Voter 2 is healthy. The disk of voter 3 has hung
// at index 10, and the commit index is 15. Once voter 3 has noticed that, its responses say Unfit. It then has the facts active
// and declines and, once it has stored nothing for 30 ticks, stoppedStoring. So it counts for CheckQuorum, and the leader would
// still serve reads if voter 2 failed. But the removal of voter 2 is refused, because the voters {1, 3} could commit nothing.

// peerHealth is what a leader knows about one member at one moment. It is computed on demand and never stored. The leader
// itself is always active and heard, and has none of the facts that a peer reports.
type peerHealth struct {
	// Contact. Patience is time that a host under load adds to its failure detectors, so that a late response does not depose
	// the leader. That is no reason to choose the late peer as a successor, so there are two timeouts, and a peer between them
	// is both active and quiet.

	// active means that the peer is not wiped, and has responded within an election timeout plus the patience. A new leader
	// starts that timer at its election, so at first it assumes that every peer is active.
	active bool
	// quiet means that the peer has not responded for an election timeout, whatever the patience.
	quiet bool
	// heard means that the peer has responded to this leader at least once, so active is no mere assumption.
	heard bool

	// What the peer has reported, or the leader has proved.

	// wiped means that the peer's disk was wiped or rolled back (Progress.Lost). The peer never votes or stores entries again.
	wiped bool
	// missing means that corruption has cost the peer entries that it had acknowledged. Until it has them again, it counts
	// for no commit, and may be unable to vote.
	missing bool
	// declines means that the peer's latest response says Unfit: it cannot take over leadership. A stalled disk is one reason.
	declines bool
	// blocked means that the peer has said that it may soon stop taking entries, for example because its disk is full.
	blocked bool

	// The peer's durable log.

	// stoppedStoring means that the peer's disk seems to be full or hung. PeerStuck computes it, and exports it to the host.
	stoppedStoring bool
	// hasCommitted means that the peer has stored all committed entries, and hasWholeLog that it has stored all entries.
	hasCommitted bool
	hasWholeLog  bool
	// hasNextEntry means that the peer has done its part for the next commit; see Raft.hasNextEntry.
	hasNextEntry bool
	// wroteSinceRestart means that the peer has stored an entry that was appended after its latest restart. If this leader
	// has seen no restart, any entry will do.
	wroteSinceRestart bool
	// receivesSnapshot means that the leader is sending the peer a snapshot instead of entries.
	receivesSnapshot bool
}

// healthOf returns the facts about id, which must be a member of this leader's latest configuration.
//
// It serves the rare decisions. Code that runs for every message or tick calls the function of the one fact that it needs.
func (r *Raft) healthOf(id ReplicaID) peerHealth {
	p := r.peer(id)
	self := id == r.cfg.ID
	return peerHealth{
		active: r.active(id),
		quiet:  !self && r.quiet(p),
		heard:  self || p.Boot != 0, // every message carries a boot number, and those start at 1

		wiped:    p.Lost,
		missing:  p.Missing,
		declines: p.Unfit,
		blocked:  p.Blocked,

		stoppedStoring:    r.PeerStuck(id),
		hasCommitted:      p.Match >= r.log.commitIndex,
		hasWholeLog:       p.Match == r.log.lastIndex(),
		hasNextEntry:      r.hasNextEntry(id),
		wroteSinceRestart: p.Match > p.BootLast,
		receivesSnapshot:  p.State == progress.Snapshot,
	}
}

// responds reports whether the peer is active and, if mustBeHeard is set, has proved it with a response.
func (h peerHealth) responds(mustBeHeard bool) bool { return h.active && (h.heard || !mustBeHeard) }

// active returns the fact peerHealth.active.
func (r *Raft) active(id ReplicaID) bool {
	if id == r.cfg.ID {
		return true
	}
	p := r.peer(id)
	return !p.Lost && p.QuietTicks < r.failureTicks()
}

// quiet returns the fact peerHealth.quiet. Replication also uses it, to spend no snapshot or read from storage on a peer that
// may be down.
func (r *Raft) quiet(p *progress.Progress) bool { return p.QuietTicks >= r.cfg.ElectionTicks }

// hasNextEntry reports whether a peer that is not missing entries has stored the next entry that this leader can commit. That
// is the first entry that is both uncommitted and of the leader's own term (dissertation §3.6.2). An entry of an earlier term
// would prove nothing, because the peer may have stored it long before its disk hung.
func (r *Raft) hasNextEntry(id ReplicaID) bool {
	return Index(r.matchOf(id)) >= r.nextToCommit() // matchOf is zero while the peer is missing entries
}

// nextToCommit returns the index of the next entry that this leader can commit. The log may not have that entry yet.
func (r *Raft) nextToCommit() Index { return max(r.log.commitIndex+1, r.lead.termStart) }

// PeerStuck reports whether this replica leads, and a present or planned voter has stopped storing entries, as it does on a
// full or hung disk. Such a peer may still answer heartbeats. It reports trouble, lacks committed entries, and has
// stored none for an election timeout.
func (r *Raft) PeerStuck(id ReplicaID) bool {
	c := r.latestConfiguration()
	if r.role != RoleLeader {
		return false
	}
	if !c.Votes(id) && !c.Promotes(id) {
		return false // any other learner always says Unfit, because only present and planned voters may campaign
	}

	// A peer with a full or hung disk says Unfit, with one exception. Under a plan that keeps the size of the quorum and enough
	// voters for one (plansSameQuorum), a planned voter says Blocked and Unfit together to mean "I only lag in applying, so you
	// may promote me". If its storage blocks it, it must not be promoted, so it says Blocked alone. That counts as its report.
	p := r.peer(id)
	blockedLearner := p.Blocked && c.Promotes(id) && r.plansSameQuorum()
	reportsTrouble := p.Unfit || blockedLearner

	// The report alone is not enough: a peer whose disk is only slow says Unfit too, but its Match keeps rising.
	lacksCommitted := p.Match < r.log.commitIndex
	storesNothing := r.lead.ticks-p.MatchSince >= uint64(r.cfg.ElectionTicks)
	return reportsTrouble && lacksCommitted && storesNothing
}

// isQuorum reports whether the voters that count are a majority, in both halves if the configuration is joint.
func isQuorum(voters quorum.Joint, counts func(ReplicaID) bool) bool {
	outcome := voters.Tally(func(id ReplicaID) quorum.Ballot {
		if counts(id) {
			return quorum.BallotYes
		}
		return quorum.BallotNo
	})
	return outcome == quorum.Won
}

// hasActiveQuorum reports whether this leader passes CheckQuorum (dissertation §6.2).
func (r *Raft) hasActiveQuorum() bool { return isQuorum(r.voters(), r.active) }

// mayBeginChange reports whether this leader may append next, the first configuration of a change that the host requests. A
// peer need not be heard, or a change just after an election could be refused only because one response is still in flight.
func (r *Raft) mayBeginChange(next *Configuration) bool { return r.hasWorkingQuorum(next, false) }

// mayContinuePlan reports whether this leader may append next, the configuration that promotes the learners of an accepted
// change. Only a peer that is heard counts. The previous leader may have held this step back because a voter is down, and a
// new leader would otherwise take it at once, on the assumption that every peer is active.
func (r *Raft) mayContinuePlan(next *Configuration) bool {
	return r.hasWorkingQuorum(next, r.cfg.plansAwaitResponses())
}

// hasWorkingQuorum reports whether a quorum of next responds and is able to commit. A configuration takes effect as soon as it
// is appended. Without such a quorum the leader could commit nothing more, and no replica that has the entry could be elected.
func (r *Raft) hasWorkingQuorum(next *Configuration, mustBeHeard bool) bool {
	if r.increasesShortfall(next, mustBeHeard) {
		// Blocked voters can still commit, so they have a weaker rule of their own; see blocked.go.
		return false
	}

	// A leader that has wrongly assumed a peer active normally fails CheckQuorum soon. But a voter with missing entries counts
	// for CheckQuorum and for no commit, so it could keep that leader in place with nothing committing.
	hasMissingVoter := slices.ContainsFunc(r.lead.peers, func(p progress.Progress) bool { return p.Missing && next.Votes(p.ID) })
	if hasMissingVoter && r.cfg.changesNeedProvenQuorum() {
		mustBeHeard = true
	}

	return isQuorum(next.Joint(), func(id ReplicaID) bool {
		h := r.healthOf(id)
		switch {
		case h.missing:
			// If this leader failed during the repair, the voter might be unable to elect another.
			return false
		case h.stoppedStoring && r.cfg.changesNeedProvenQuorum():
			// The voter responds, but would not store the configuration.
			return false
		default:
			return h.responds(mustBeHeard)
		}
	})
}
