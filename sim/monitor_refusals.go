package sim

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
)

// A client acts on a refusal: it follows the leader hint, backs off, or gives up. So each answer is compared with the
// state of the replica that gives it. A reason that depends on timers or on other replicas is checked against a
// necessary condition: for example, a transfer may find no target only if no suitable voter is in contact.
// monitor_limits.go checks refusals for lack of capacity.

// checkOutcome fails the run if an answer names a leader other than the one that the replica knows, or gives a reason
// that does not hold.
func (mon *replicaMonitor) checkOutcome(q *request, a *replica.Answer) {
	ask := q.admin.kind
	if a.Kind == replica.AnswerApplied && (ask < plan.OpTransfer || ask == plan.OpBarrier) {
		return // such an answer has neither a leader nor a reason
	}
	if mon.halts(q, a) {
		mon.w.excuse(exempt.AnswerAfterHalt) // a replica that halts answers all its requests, whatever its state
		return
	}

	raft := mon.replica.Core()
	s := raft.SoftState()
	want := s.Leader
	if a.Reason == core.RefusedTransferring {
		want = s.Successor
	}
	wrong := ""
	if a.Leader != want {
		wrong = fmt.Sprintf("replica %d leads or is to lead (0: none), but it knows of replica %d", a.Leader, want)
	} else if a.Kind == replica.AnswerRefused {
		if wrong = mon.unfounded(q, a.Reason); wrong != "" {
			wrong = fmt.Sprintf("%q, but %s", a.Reason, wrong)
		}
	}
	switch leads := s.Role == core.RoleLeader && mon.role.role == core.RoleLeader &&
		raft.Status().Term == mon.role.term; {
	case a.Kind == replica.AnswerUnknown && leads && mon.machine.broken:
		mon.w.excuse(exempt.AnswerAfterHalt) // its state machine has failed, so it is about to halt
	case a.Kind == replica.AnswerUnknown && leads:
		wrong = "the outcome is unknown, although it has led all the time"
	case a.Kind == replica.AnswerApplied && ask == plan.OpCampaign && s.Role == core.RoleFollower:
		wrong = "it says that it campaigns, but it follows"
	}
	if wrong != "" {
		mon.fail(propertyOutcome, "it answers (%v): %s", a.Kind, wrong)
	}
}

// halts reports whether the replica has halted, or is about to after it has given the answer a.
func (mon *replicaMonitor) halts(q *request, a *replica.Answer) bool {
	if mon.replica.Halted() != nil {
		return true
	}

	// The reads of a failed task are refused first, and so are the requests that wait in a core that has halted.
	taskFailed := q.read && mon.machine.lastErr != nil
	return a.Reason == core.RefusedHalted && (taskFailed || mon.replica.Core().Status().Halted != core.HaltNone)
}

// unfounded returns why a reason does not hold, or "".
func (mon *replicaMonitor) unfounded(q *request, reason core.RefusalReason) string {
	raft := mon.replica.Core()
	st := raft.Status()
	leads := st.Role == core.RoleLeader
	says := func(untrue bool, why string) string {
		if untrue {
			return why
		}
		return ""
	}
	if reason == core.RefusedHalted {
		return "it has not halted"
	}
	if !q.mayGet(reason) {
		return "such a request is never refused for that"
	}
	switch reason {
	case core.RefusedTimeout:
		return says(!mon.readWaits.mayTimeOut(), "no read has waited for two election timeouts")
	case core.RefusedNotLeader:
		return says(leads, "it leads")
	case core.RefusedNoLeader:
		return says(st.Leader != 0, "it knows one")
	case core.RefusedDiskStalled:
		return says(st.Commit == st.Last.Index ||
			mon.writes.reported == mon.writes.submitted, "nothing waits for its disk")
	case core.RefusedTermNotOpen:
		term, _, _ := raft.Position(st.Commit)
		return says(term == st.Term, "it has committed an entry of its term")
	case core.RefusedNoTarget:
		return mon.fitVoter(q.admin.target)
	case core.RefusedNotVoter:
		c := raft.Configuration()
		able := spec.Votes(&c, mon.id) && st.Commit >= c.Index && !mon.resigned && !st.Lost && st.Missing == (core.EntryID{})
		if able && (!mon.diskIdle() || mon.diskStalled()) {
			mon.w.excuse(exempt.CampaignBehindDisk) // it may be installing a snapshot, or may still remember a slow write
			return ""
		}
		return says(able, "it is a voter with all its data")
	}
	return mon.unfoundedChange(&q.admin.change, reason)
}

// mayGet reports whether this kind of request may ever be refused for this reason.
func (q *request) mayGet(reason core.RefusalReason) bool {
	var may []core.RefusalReason
	switch ask := q.admin.kind; {
	case q.read:
		may = []core.RefusalReason{core.RefusedNoLeader, core.RefusedNotLeader, core.RefusedReadsFull,
			core.RefusedLeadershipLost, core.RefusedTimeout, core.RefusedTooLarge}
	case ask == plan.OpNone:
		may = []core.RefusalReason{core.RefusedNotLeader, core.RefusedTransferring, core.RefusedTooLarge,
			core.RefusedUnappliedFull, core.RefusedDiskStalled}
	case ask == plan.OpTransfer:
		may = []core.RefusalReason{core.RefusedNotLeader, core.RefusedTransferring, core.RefusedNoTarget,
			core.RefusedLeadershipLost, core.RefusedTransferAborted}
	case ask == plan.OpCampaign:
		may = []core.RefusalReason{core.RefusedNotVoter, core.RefusedLeaderHeard}
	case ask == plan.OpResign:
		may = []core.RefusalReason{core.RefusedTransferring}
	default:
		return reason == core.RefusedNotLeader || reason == core.RefusedTransferring ||
			(reason >= core.RefusedTermNotOpen && reason != core.RefusedDiskStalled)
	}
	return slices.Contains(may, reason)
}

// fitVoter returns a description of a voter that leadership could be transferred to, or "".
func (mon *replicaMonitor) fitVoter(only core.ReplicaID) (why string) {
	c, least := mon.replica.Core().Configuration(), min(mon.configured.own.election, mon.configured.agreed.election)
	mon.replica.Core().Peers(func(p *core.Progress) {
		if p.ID != mon.id && (only == 0 || p.ID == only) && slices.Contains(c.Voters, p.ID) &&
			p.QuietTicks < least && p.State == core.ProgressReplicate && !p.Unfit && !p.Lost {
			why = fmt.Sprintf("replica %d is a voter, in touch and fit", p.ID)
		}
	})
	return why
}

// roughlyChecked lists the reasons to refuse a change for which the monitor checks at most a necessary condition.
var roughlyChecked = []core.RefusalReason{
	core.RefusedNoChange, core.RefusedNoVoters, core.RefusedTooManyMembers, core.RefusedQuorumSilent,
}

// unfoundedChange is like unfounded, for the reasons that apply only to membership changes.
func (mon *replicaMonitor) unfoundedChange(change *core.Change, reason core.RefusalReason) string {
	raft := mon.replica.Core()
	c, st := raft.Configuration(), raft.SoftState()
	some := func(is func(core.Operation) bool) bool { return slices.ContainsFunc(change.Operations, is) }
	adds := func(op core.Operation) bool {
		return op.Kind == confchange.AddVoter || op.Kind == confchange.AddLearner
	}
	holds := true
	switch reason {
	case core.RefusedChangePending:
		holds = c.Index > st.Commit || spec.Joint(&c)
	case core.RefusedConfigurationMoved:
		holds = change.IfSet && change.If != c.EntryID
	case core.RefusedNoChange:
		holds = !some(adds)
	case core.RefusedUsedID:
		holds = some(func(op core.Operation) bool { return adds(op) && op.ID <= spec.HighestID(&c) })
	case core.RefusedFarID:
		holds = some(func(op core.Operation) bool { return adds(op) && op.ID > spec.HighestID(&c)+confchange.IDLeapMax })
	case core.RefusedNoMember:
		holds = some(func(op core.Operation) bool {
			return (!adds(op) && !spec.Has(&c, op.ID)) || (op.Kind == confchange.Promote && !learns(&c, op.ID)) ||
				(op.Kind == confchange.Demote && !spec.Votes(&c, op.ID) && !spec.Promotes(&c, op.ID))
		})
	case core.RefusedTwice:
		seen := map[core.ReplicaID]bool{}
		holds = some(func(op core.Operation) bool {
			again := seen[op.ID]
			seen[op.ID] = true
			return again
		})
	case core.RefusedNoVoters:
		holds = some(func(op core.Operation) bool { return op.Kind == confchange.Remove || op.Kind == confchange.Demote })
	case core.RefusedQuorumSilent:
		silent, least := false, min(mon.configured.own.election, mon.configured.agreed.election)
		raft.Peers(func(p *core.Progress) {
			silent = silent || p.QuietTicks >= least || p.Missing || p.Lost || (p.Unfit && p.Match < st.Commit)
		})
		holds = silent || some(adds) || mon.blocked.mayExplainRefusal(&c, change)
	}
	if holds && slices.Contains(roughlyChecked, reason) {
		mon.w.excuse(exempt.ChangeRefusal) // an exact check would repeat package confchange
	}
	if holds {
		return ""
	}
	return fmt.Sprintf("%s does not say so, with %s in effect (committed: %t)",
		show.Change(change), c.EntryID, c.Index <= st.Commit)
}

func learns(c *core.Configuration, id core.ReplicaID) bool {
	return spec.Has(c, id) && !spec.Votes(c, id)
}

// checkAdminAnswer checks the answer to an administrative request.
func (mon *replicaMonitor) checkAdminAnswer(q *adminRequest, a *replica.Answer) {
	mon.cluster.drilled.answer = replica.Answer{Kind: a.Kind, Index: a.Index, Reason: a.Reason}
	if q.late && (a.Kind != replica.AnswerRefused || a.Reason != core.RefusedHalted) {
		mon.fail(propertyHalted, "it answers a request that came later: %v, %v", a.Kind, a.Reason)
	}
	switch done := a.Kind == replica.AnswerApplied; {
	case q.kind == plan.OpTransfer && done && (a.Leader == 0 || (q.target != 0 && a.Leader != q.target)):
		mon.fail(propertyTransferAnswered,
			"a transfer to replica %d (0: any) was answered as done, but the leader is replica %d (0: none)",
			q.target, a.Leader)
	case q.kind == plan.OpTransfer && done:
		mon.w.checker.OnTransferred(mon.index, a.Leader, q.term)
	case q.kind == plan.OpTransfer && a.Kind == replica.AnswerUnknown:
		mon.fail(propertyTransferAnswered, "a transfer was answered with an unknown outcome")
	case q.kind == plan.OpResign && done:
		mon.w.checker.OnResigned(mon.index)
		if q.led && a.Leader != 0 {
			mon.w.mark(check.MarkResigned)
		}
	case q.kind == plan.OpBarrier && done:
		mon.cluster.drilled.passed = true
	case q.kind == plan.OpInvalid && a.Kind != replica.AnswerRefused:
		mon.fail(propertyRefusal, "an invalid change was not refused, but answered: %v", a.Kind)
	}
}
