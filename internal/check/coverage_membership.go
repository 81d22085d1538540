package check

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file detects the coverage marks for membership, leadership transfer and leases.

// configurationAppended: leader i has appended next after before.
func (l *coverage) configurationAppended(c *Checker, i int, st *core.Status, before, next *configurationRecord) {
	from, to := &before.conf, &next.conf
	l.mark(MarkConfigurationAppended)
	l.markIf(c.replicas[i].st.ReadsWaiting > 0, MarkReadsWaitingOnChange)
	come, gone := without(to.Voters, from.Voters), without(from.Voters, to.Voters)
	l.markIf(len(come) > 0, MarkLearnerPromoted)
	l.markIf(len(without(to.Learners, from.Learners)) > len(shared(gone, to.Learners)), MarkLearnerAdded)
	l.markIf(len(shared(gone, to.Learners)) > 0, MarkLearnerDemoted)
	stay := shared(from.Learners, to.Learners)
	l.markIf(len(stay) > 0 && len(come)+len(gone) > 0, MarkLearnerStays)
	for _, id := range stay {
		l.markIf(spec.Member(from, id) != spec.Member(to, id), MarkLearnerUpdated)
	}
	if spec.Has(from, st.ID) {
		l.markIf(!spec.Has(to, st.ID), MarkLeaderRemoved)
		l.markIf(slices.Contains(shared(gone, to.Learners), st.ID), MarkLeaderDemoted)
	}
	if spec.Joint(to) {
		l.mark(MarkJointEntered)
		l.markIf(len(come) > 0 && len(gone) > 0, MarkMembersReplaced)
	}
	if spec.Joint(from) {
		l.mark(MarkJointLeft)
		l.markIf(before.id.Term != next.id.Term, MarkJointLeftByAnother)
	}
}

// configurationHeld: the log of replica i has received one more configuration.
func (l *coverage) configurationHeld(c *Checker, i int, st *core.Status) {
	configs := c.replicas[i].configurations
	n := len(configs)
	l.markIf(n > 2 && c.configurations[configs[n-2]].id.Index > st.Commit, MarkTwoConfigurationsUncommitted)
}

// configurationsReplaced: a snapshot has replaced the log of replica i.
func (l *coverage) configurationsReplaced(c *Checker, i int, base core.Index) {
	own, got := c.record(i), &c.configurations[c.committedConfiguration(base)]
	l.markIf(got.id.Index > own.id.Index, MarkSnapshotBringsConfiguration)
	l.markIf(got.id.Index < own.id.Index, MarkSnapshotBeatsOwnConfiguration)
}

// snapshotTaken: replica i has taken a snapshot of its own.
func (l *coverage) snapshotTaken(c *Checker, i int, st *core.Status) {
	config := c.committedConfiguration(st.Snapshot.Index)
	l.markIf(spec.Joint(&c.configurations[config].conf), MarkSnapshotInJoint)
	if old := c.replicas[i].st.Snapshot.Index; old > 0 && config != foundingConfiguration {
		l.markIf(c.committedConfiguration(old) == config, MarkSnapshotSameConfiguration)
	}
}

// campaigned: replica i has become a candidate or pre-candidate.
func (l *coverage) campaigned(c *Checker, i int, st *core.Status) {
	if conf := c.configuration(i); !spec.Votes(conf, st.ID) {
		promised := spec.Promotes(conf, st.ID)
		l.markIf(promised, MarkLearnerCampaigns)
		l.markIf(!promised, MarkCandidateOfPreviousConfiguration)
	}
}

// electedBy: replica i was elected, in its latest configuration.
func (l *coverage) electedBy(c *Checker, i int, st *core.Status) {
	config := c.record(i)
	l.markIf(config.id.Index > c.replicas[i].st.Commit, MarkConfigurationUncommittedAtElection)
	l.markIf(spec.Joint(&config.conf), MarkElectedWhileJoint)
	l.markIf(spec.Joint(&config.conf) && !slices.Contains(config.conf.Voters, st.ID), MarkElectedOutgoing)
	l.markIf(c.terms.at(st.Term-1).asked>>i&1 != 0, MarkTransferDone)
	clear(l.replicas[i].targets)
}

// held: leader i was deposed with an uncommitted entry at j.
func (l *coverage) held(c *Checker, i int, j core.Index) {
	conf, chain := c.configuration(i), c.replicas[i].digests[j]
	has := func(id core.ReplicaID) bool { return c.holdsDurably(c.position(id), j, chain) }
	voters, all := 0, 0
	for _, id := range spec.Members(conf) {
		if has(id) {
			all++
			if slices.Contains(conf.Voters, id) {
				voters++
			}
		}
	}
	n := len(conf.Voters)
	l.markIf(voters >= 2 && 2*voters < n, MarkMinorityHeld)
	l.markIf(2*voters == n, MarkHalfHeld)
	l.markIf(spec.Joint(conf) && spec.Majority(conf.Voters, has) != spec.Majority(conf.Outgoing, has), MarkJointHalfHeld)
	if 2*voters <= n && !spec.Joint(conf) {
		l.markIf(2*all > n, MarkLearnersHeld)
		own := c.replicas[i].id
		l.markIf(!spec.Votes(conf, own) && has(own) && 2*(voters+1) > n, MarkRemovedLeaderShort)
	}
}

// peer looks at the progress record p of leader l.looking.
func (l *coverage) peer(p *core.Progress) {
	l.window = l.window || (p.State == core.ProgressReplicate && p.Window.Full())
	targets := l.replicas[l.looking].targets
	if k := int(p.ID) - 1; uint(k) < uint(len(targets)) && p.CatchUp.Target != targets[k] {
		l.markIf(targets[k] != 0 && p.CatchUp.Target != 0 && !p.CatchUp.Done, MarkCatchUpRepeated)
		targets[k] = p.CatchUp.Target
	}
}

// transfer: leader i begins to transfer its leadership.
func (l *coverage) transfer(c *Checker, i int, st *core.Status) {
	l.mark(MarkTransferBegun)
	if to := c.position(st.Successor); to >= 0 {
		l.markIf(!c.holdsDurably(to, st.Last.Index, st.LastDigest), MarkTransferToLagging)
	}
}

// event: replica i reports e to an operator.
func (l *coverage) event(c *Checker, i int, e core.Event) {
	r, s := &c.replicas[i], &l.replicas[i]
	switch e.Kind {
	case core.EventRemoved:
		l.markIf(e.Replica == r.id, MarkRemovedTold)
	case core.EventTransferAborted:
		l.mark(MarkTransferAborted)
	case core.EventDiskStalled:
		s.stalled = true
	case core.EventTransfer:
		conf := c.configuration(i)
		l.markIf(!s.stalled && spec.Votes(conf, r.id) &&
			spec.Member(conf, e.Replica).Priority > spec.Member(conf, r.id).Priority, MarkPriorityTransfer)
	}
}

// lease: a read that may be answered by a lease was handed to leader i.
func (l *coverage) lease(c *Checker, i int, st *core.Status, released bool) {
	switch {
	case spec.Alone(c.configuration(i), st.ID): // it needs no lease
	case released:
		l.mark(MarkLeaseRead)
	case st.Commit <= c.top() && c.committed[st.Commit].term != st.Term:
		l.mark(MarkLeaseBeforeOwnCommit)
	case c.terms.at(st.Term).asked != 0:
		l.mark(MarkLeaseVoidAfterTransfer)
	default:
		l.mark(MarkLeaseExpired)
	}
}

// answered: a request about members or leadership was answered.
func (l *coverage) answered(a *replica.Answer) {
	switch a.Reason {
	case core.RefusedTermNotOpen:
		l.mark(MarkChangeRefusedTermNotOpen)
	case core.RefusedChangePending:
		l.mark(MarkChangeRefusedPending)
	case core.RefusedConfigurationMoved:
		l.mark(MarkChangeRefusedMoved)
	case core.RefusedNoVoters:
		l.mark(MarkChangeRefusedLastVoter)
	case core.RefusedQuorumSilent:
		l.mark(MarkChangeRefusedSilent)
	case core.RefusedNoTarget:
		l.mark(MarkTransferRefusedTarget)
	}
}

// sendVote: replica i responds to a vote request.
func (l *coverage) sendVote(c *Checker, i int, m *core.Message) {
	s, v := &l.replicas[i], &m.RequestVoteResponse
	switch {
	case v.Granted && !v.Pre:
		l.markIf(m.To == c.replicas[0].id, MarkVoteForFirst)
		l.markIf(!spec.Votes(c.configuration(i), c.replicas[i].id), MarkVoteOfNonVoter)
		l.markIf(s.sticky == m.To, MarkVoteOverStickiness)
	case !v.Granted && s.worthy && s.asker == m.To && v.For > m.Term:
		l.mark(MarkVoteRefusedSticky)
		l.markIf(s.again && c.replicas[i].heard.term == 0 && !s.led, MarkVoteRefusedFresh)
	}
}

// receiveFrom: m is about to be handed to replica i; this part is about its sender.
func (l *coverage) receiveFrom(c *Checker, i int, m *core.Message) {
	r := &c.replicas[i]
	if r.st.Role == core.RoleLeader {
		k := c.position(m.From)
		l.markIf(k < 0 || c.record(i).members>>k&1 == 0, MarkStrangerHeard)
	}
	l.markIf(m.Kind == core.KindTimeoutNow && m.Term < r.st.Term, MarkTimeoutNowStale)
}

// observed: replica i was observed. Its configurations are already updated; the rest of
// what the checker knows is as of the previous observation.
func (l *coverage) observed(c *Checker, i int, st *core.Status) {
	s := &l.replicas[i]
	if s.want != 0 {
		l.markIf(st.Term == s.wantTerm && st.Role == core.RoleFollower &&
			st.Last.Index < s.want, MarkFollowerOverloaded)
		s.want = 0
	}
	if s.fresh {
		s.fresh = false
		config := c.record(i)
		l.markIf(config.id.Index != 0, MarkRestartAfterChange)
		l.markIf(config.id.Index > st.Commit, MarkRestartUncommittedConfiguration)
	}
}

// removed reports whether replica i was a member once, but is not one in the last
// committed configuration.
func (c *Checker) removed(i int) bool {
	config := &c.configurations[c.committedConfiguration(c.top())]
	return config.members>>i&1 == 0 && config.ever>>i&1 != 0
}
