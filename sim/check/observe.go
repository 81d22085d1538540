package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
)

// This file has the observation, by which the checker learns what a replica has done. It reads the replica's status, compares
// it with the one from the previous observation, and checks and records each difference. The checker observes a replica at the
// end of each event. It also does so within an event, before it judges an output whose cause it may not have seen yet.
//
// The invariant is that afterwards the checker's records of terms, entries, configurations and commits include all that the
// replica has done. One observation may cover many changes, and a later step judges its change by what an earlier step has
// recorded. So the order of the steps matters, and another order would report violations in a correct cluster:
//
//	step                records                         relies on
//	1. observeHealth
//	2. observeTerm      the leader of the term
//	3. observeEntries   entries, then what is committed  2: only a term's leader may append a new configuration
//	4. requireReports   the reports that are required    3: the configurations that the commit covers
//	5. observeMachine                                    3: only committed entries are applied, or are in a snapshot
//	6. observeRole      the current transfer             3: a leader's log, and the configuration that elected it
//
// Step 6 also clears transferState.restarted, which step 4 reads. The previous status is replaced last, because every step
// compares with it.
//
// For example, a sole voter with 7 entries wins term 3, appends entry 8 and commits it, all between two observations. Step 2
// records it as the leader of term 3. Step 3 records entry 8, and then its commit. Only then can step 6 confirm that the new
// leader's log has all committed entries.

// The core checks its own invariants in each thorough observation. That costs about as much as all other checks of an event
// together, so without a special reason only one observation in invariantEvery is thorough.
const invariantEvery = 16

// An observation holds what the steps of one call of observe share.
type observation struct {
	// old is the replica's status at the previous observation, and st is its status now.
	old, st *core.Status
	// newRole is set if its role or its term has changed.
	newRole bool
	// thorough is set if the expensive checks run too: of the core's invariants, its configuration, and a leader's peers.
	thorough bool
	// campaignInDoubt is set if it has a new role other than follower, which its previous log did not entitle it to.
	campaignInDoubt bool
}

// observe checks what has changed in replica i since the previous observation.
func (c *Checker) observe(i int) *violation {
	r := &c.replicas[i]
	old, st := &r.st, &c.status
	r.core.ReadStatus(st)
	c.observations++

	o := observation{old: old, st: st}
	o.newRole = st.Term != old.Term || st.Role != old.Role
	sampled := c.observations%invariantEvery == 0
	o.thorough = sampled || o.newRole || st.Configuration != old.Configuration || r.peers.nonMemberHeard
	// This must precede step 3. A replica may rightly campaign, and then learn in the same event that it is no longer a voter.
	o.campaignInDoubt = o.newRole && st.Role != core.RoleFollower && !c.mayCampaign(i, old.Commit)

	if v := c.observeHealth(i, &o); v != nil {
		return v
	}
	if o.newRole || st.Vote != old.Vote || st.Leader != old.Leader {
		if v := c.observeTerm(i, st); v != nil {
			return v
		}
	}
	if v := c.observeEntries(i, &o); v != nil {
		return v
	}
	c.requireReports(i, st)
	r.reports.stall.observe(old, st)
	if v := c.observeMachine(i, &o); v != nil {
		return v
	}
	if v := c.observeRole(i, &o); v != nil {
		return v
	}

	if s := &c.coverage.replicas[i]; s.want != 0 || s.fresh {
		c.coverage.observed(c, i, st)
	}
	r.lastSeen = r.configurations[len(r.configurations)-1]
	r.st = *st
	return nil
}

// observeHealth checks what needs no history: replica i has not halted, has kept to its resignation, and is consistent in
// itself. It comes first because the other steps would misread a broken core, and report a symptom instead of the cause.
func (c *Checker) observeHealth(i int, o *observation) *violation {
	r, st := &c.replicas[i], o.st

	if st.Halted != core.HaltNone {
		return c.violation(i, PropertyNoHalt, "it halted: %v", st.Halted)
	}
	if r.resignation.done && st.Role != core.RoleFollower {
		return c.violation(i, PropertyTransfer, "it has resigned, but is a %v in term %d", st.Role, st.Term)
	}

	if !o.thorough {
		return c.excuse(exempt.SampledInvariants)
	}
	if err := r.core.CheckInvariants(); err != nil {
		return c.violation(i, PropertyInvariants, "%v", err)
	}
	c.coverage.peers(c, i, st)
	return nil
}

// observeEntries checks the log of replica i, the configuration that follows from it, and its commit index. The log comes
// first, because the other two are judged by the entries that observeLog records.
func (c *Checker) observeEntries(i int, o *observation) *violation {
	r, old, st := &c.replicas[i], o.old, o.st

	unchangedUpTo := old.Last.Index
	if st.Last != old.Last || st.LastDigest != old.LastDigest || st.First != old.First {
		var v *violation
		unchangedUpTo, v = c.observeLog(i, st)
		if v != nil {
			return v
		}
	}

	// The observation is thorough if the core has changed its configuration, and reconfigured is set if it should have.
	if o.thorough || r.reconfigured {
		r.reconfigured = false
		if v := c.checkConfiguration(i); v != nil {
			return v
		}
	}

	// Even a commit index that has not moved is checked again if the log has changed at or below it.
	if st.Commit != old.Commit || unchangedUpTo < st.Commit {
		return c.observeCommit(i, st, unchangedUpTo)
	}
	return nil
}

// observeMachine checks how far replica i has applied its log, and its latest snapshot.
func (c *Checker) observeMachine(i int, o *observation) *violation {
	if o.st.Applied != o.old.Applied {
		if v := c.observeApplied(i, o.st); v != nil {
			return v
		}
	}
	if o.st.Snapshot != o.old.Snapshot {
		return c.observeSnapshot(i, o.st)
	}
	return nil
}

// observeRole checks that replica i is entitled to campaign or to lead, and then its peers and its transfer of leadership.
func (c *Checker) observeRole(i int, o *observation) *violation {
	r, st := &c.replicas[i], o.st
	leads := st.Role == core.RoleLeader

	// Its previous log did not entitle it to campaign, so its present one must.
	if o.campaignInDoubt {
		if v := c.checkCampaigns(i, st); v != nil {
			return v
		}
	}

	if leads && o.newRole {
		if v := c.checkLeaderCompleteness(i, st); v != nil {
			return v
		}
		if v := c.checkElected(i, st); v != nil {
			return v
		}
	}
	if leads && o.thorough {
		if v := c.checkPeers(i); v != nil {
			return v
		}
	}

	if st.Successor != 0 || r.transfer.restarted {
		return c.observeTransfer(i, st)
	}
	return nil
}
