package core

import (
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/quorum"
)

// What a new member reports while its state machine is behind.
//
// A membership change that adds a voter first adds it as a learner. The configuration keeps the remaining operations, the plan,
// and the leader carries them out once the learner's log has caught up. The learner can delay that with the two flags of its
// responses. Elsewhere Blocked means "I may soon stop taking entries", and Unfit "I cannot take over leadership". From a learner
// whose promotion is planned, the leader reads them together (joining.go):
//
//	Blocked   Unfit    meaning for the promotion
//	set       clear    wait
//	set       set      wait, unless the other voters can serve clients without me and I displace no healthy one
//	clear     either   do not wait for me (beside a blocked voter, Unfit can still delay it; see shortfall.go)
//
// The flags are chosen in two steps. First the state machine calls for some (applyFlags). If the learner is behind, they depend
// on its applyState (apply_rounds.go), and on what the plan does to the quorum (planEffect):
//
//	                   applyMeasuring        applyLagging   applyNotGaining
//	                   (too early to tell)   (far behind)   (cannot catch up under this load)
//	planSameQuorum     Blocked               both           Unfit
//	planLargerQuorum   Blocked               Blocked        Unfit
//	planNewMajority    Blocked               Blocked        Blocked
//
// A voter that is still behind after its promotion says both, in their ordinary meanings.
//
// Then the disk has its say. Storage that blocks the replica, as a full disk or a restore does, adds Blocked (Raft.blocked). A
// disk that is too slow for a leader adds Unfit (saysUnfit). The invariant is that, under a planSameQuorum, a learner says both
// only if the table does and its storage does not block it, because only under that plan can both get it promoted.
//
// None of this affects safety, and all of it needs Config.ExtendedResponses.
//
// # Example
//
// Replica 4 is to replace voter 3 of {1, 2, 3}, which is a planSameQuorum. It says Blocked for its first election timeout, and
// then both until it has caught up. If its disk fills meanwhile, it says only Blocked.

// planEffect says what the planned operations of a configuration do to its quorum.
type planEffect uint8

const (
	// planSameQuorum: the voters that stay are enough for a quorum, which does not grow, as when two voters become three, or one
	// of three is replaced.
	planSameQuorum planEffect = iota
	// planLargerQuorum: a quorum needs more voters than now, as when one voter becomes two, or three become four. The learner
	// is then needed at once, or after no more failures than the cluster tolerates now.
	planLargerQuorum
	// planNewMajority: the plan drops voters, and those that stay are no majority afterwards, as when a sole voter is replaced,
	// or two of three.
	planNewMajority
)

// effectOfPlan classifies the planned operations of c.
func effectOfPlan(c *Configuration) planEffect {
	present := len(c.Voters)
	kept := present
	added := 0
	for _, op := range c.Planned {
		if op.Kind == confchange.Promote {
			added++
		} else if c.Votes(op.ID) {
			kept--
		}
	}

	switch {
	case kept < present && kept <= added:
		return planNewMajority
	case quorum.Majority(kept+added) > quorum.Majority(present):
		return planLargerQuorum
	default:
		return planSameQuorum
	}
}

// plansSameQuorum reports whether the plan is a planSameQuorum, and the rules for that case are in effect.
func (r *Raft) plansSameQuorum() bool {
	return r.measuresApply() && r.cfg.promotesLaggingLearners() && effectOfPlan(r.latestConfiguration()) == planSameQuorum
}

// responseFlags are the flags Blocked and Unfit of an AppendEntriesResponse.
type responseFlags struct {
	blocked, unfit bool
}

// applyFlags returns the flags that this replica's state machine calls for. Its disk may add to them; see Raft.blocked and
// saysUnfit.
func (r *Raft) applyFlags() responseFlags {
	if !r.applyBehind() {
		return responseFlags{}
	}
	if !r.awaitsPromotion() {
		// A new voter. The next membership change must not rely on it. And a leader serves clients from its own state machine,
		// so a transfer to this voter would stop all writes until it has caught up.
		return responseFlags{blocked: true, unfit: r.cfg.promotesLaggingLearners()}
	}

	state := r.applyState()
	switch {
	case effectOfPlan(r.latestConfiguration()) == planNewMajority:
		// No majority could serve clients without the new voters, so the change waits for as long as the load lasts.
		return responseFlags{blocked: true}
	case state == applyNotGaining:
		// A load that saturates the state machines must not delay any other change forever.
		return responseFlags{unfit: true}
	case state == applyLagging && r.plansSameQuorum():
		// The quorum would not need this replica, but its vote would help after a further failure. The leader decides, because
		// only it knows the health of the voters.
		return responseFlags{blocked: true, unfit: true}
	default:
		// While it is measuring, the wait is at most an election timeout, and spares a quick learner from being a blocked voter.
		// If it lags under a planLargerQuorum, commits would come to depend on a replica that is far behind.
		return responseFlags{blocked: true}
	}
}

// saysUnfit returns the Unfit flag of a response. cannotLead is set if this replica could not win an election in time
// (mayTakeOver), for example with a slow disk. A learner whose promotion is planned may campaign, so being one does not set it.
func (r *Raft) saysUnfit(cannotLead bool) bool {
	flags := r.applyFlags()
	if r.awaitsPromotion() && r.plansSameQuorum() && r.blocked() {
		// The response says Blocked, because of the table or of storage, and adding Unfit can get this learner promoted. So
		// cannotLead is ignored, and the table's Unfit stands only if storage does not block the learner.
		return flags.unfit && !r.blockedByStorage()
	}
	return cannotLead || flags.unfit
}

// Joining reports whether this replica is new to its cluster and cannot serve reads promptly yet. It has not received the entry
// that adds it, or it is a planned or new voter whose state machine is still catching up. A host should send clients to other
// replicas meanwhile. A voter that does not gain on the leader is no longer joining, because that may never change.
func (r *Raft) Joining() bool {
	c := r.latestConfiguration()
	if !c.Has(r.cfg.ID) {
		return !c.Retired(r.cfg.ID)
	}
	if !r.measuresApply() || r.role == RoleLeader {
		return false
	}

	state := r.applyState()
	if r.awaitsPromotion() {
		return state != applyCaughtUp
	}
	return r.cfg.promotesLaggingLearners() && (state == applyMeasuring || state == applyLagging)
}
