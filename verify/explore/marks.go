package explore

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// markSet is a set of coverage marks: situations that a search has reached. They show that a scope is large enough for
// its subject.
type markSet uint32

// marks recognizes each situation in one step of a replica. after is the replica's status after the step.
var marks = []struct {
	name string
	in   func(before, after *core.Status, out *core.Ready) bool
}{
	{"pre-vote-lost", func(b, a *core.Status, _ *core.Ready) bool {
		return b.Role == core.RolePreCandidate && a.Role == core.RoleFollower && a.Term == b.Term
	}},
	{"election", func(b, a *core.Status, _ *core.Ready) bool { return a.Role == core.RoleLeader && b.Role != a.Role }},
	{"commit", func(b, a *core.Status, _ *core.Ready) bool { return a.Role == core.RoleLeader && a.Commit > b.Commit }},
	{"commit-before-own-write", func(b, a *core.Status, _ *core.Ready) bool {
		return a.Role == core.RoleLeader && a.Commit > a.Persisted
	}},
	{"truncation", func(_, _ *core.Status, out *core.Ready) bool { return out.Truncate != 0 }},
	{"step-down", func(b, a *core.Status, out *core.Ready) bool { return out.LostLeadership && a.Term == b.Term }},
	{"read", func(_, a *core.Status, out *core.Ready) bool { return a.Role == core.RoleLeader && len(out.Reads) > 0 }},
	{"follower-read", func(_, a *core.Status, out *core.Ready) bool { return a.Role != core.RoleLeader && len(out.Reads) > 0 }},
	{"reads-overlap", func(_, a *core.Status, out *core.Ready) bool {
		// Without overlap, the reads that remain after a confirmation get their round or request in the same step.
		return len(out.Reads) > 0 && !out.Reads[0].Lease && a.ReadsWaiting > 0 && len(out.Messages)+len(out.Held) == 0
	}},
	{"lease-read", func(_, _ *core.Status, out *core.Ready) bool { return len(out.Reads) > 0 && out.Reads[0].Lease }},
	{"transfer", func(b, a *core.Status, _ *core.Ready) bool { return b.Successor != 0 && a.Leader == b.Successor }},
	{"transfer-aborted", hasEvent(core.EventTransferAborted)},
	{"compaction", func(_, _ *core.Status, out *core.Ready) bool { return out.Compact != 0 }},
	{"snapshot-installed", func(_, _ *core.Status, out *core.Ready) bool { return out.Reset }},
	{"promotion", hasEvent(core.EventPromoted)},
	{"removal", hasEvent(core.EventRemoved)},
	{"joint", func(_, _ *core.Status, out *core.Ready) bool { return out.Configuration.IsJoint() }},
	{"configuration-reverted", func(b, _ *core.Status, out *core.Ready) bool {
		return out.Truncate != 0 && out.Truncate <= b.Configuration.Index
	}},
	{"entries-missing", hasEvent(core.EventEntriesMissing)},
	{"entries-found", hasEvent(core.EventEntriesFound)},
	{"change-refused-silent", func(_, _ *core.Status, out *core.Ready) bool {
		return len(out.Refusals) > 0 && out.Refusals[0].Reason == core.RefusedQuorumSilent
	}},
}

func hasEvent(kind core.EventKind) func(_, _ *core.Status, out *core.Ready) bool {
	return func(_, _ *core.Status, out *core.Ready) bool {
		return slices.ContainsFunc(out.Events, func(e core.Event) bool { return e.Kind == kind })
	}
}

func marksOf(n *model.Node, before *core.Status, out *core.Ready) (set markSet) {
	after := n.Raft.Status()
	for i := range marks {
		if marks[i].in(before, &after, out) {
			set |= 1 << i
		}
	}
	return set
}

func (set markSet) names() []string {
	names := []string{}
	for i := range marks {
		if set&(1<<i) != 0 {
			names = append(names, marks[i].name)
		}
	}
	return names
}
