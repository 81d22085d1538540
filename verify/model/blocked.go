package model

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// A replica is blocked while its disk is full or its state machine waits for a snapshot.
var ableQuorum = &Property{"Able Quorum",
	"A learner is promoted only once it could take entries, or as a last resort. No change makes a working quorum need a blocked replica."}

func (s *step) blocked() bool {
	// A restore with index zero only empties the state machine.
	restores := func(p page) bool { return p.restore != nil && p.restore.Index != 0 }
	return s.diskFull || (s.out.RestoreSet && s.out.Restore.Index != 0) || slices.ContainsFunc(s.pages, restores)
}

// checkBlocked checks that a blocked replica says so, that its leader takes note, and that changes respect it.
func (s *step) checkBlocked() {
	if s.in.Kind == core.InputDiskFull {
		s.diskFull = s.in.DiskFull
	}
	c := s.Raft.Configuration()
	s.wasAble = s.wasAble || (c.Has(s.ID()) && !s.blocked())

	for _, m := range s.sent() {
		if a := &m.AppendEntriesResponse; a.Sent != 0 && s.blocked() && !a.Blocked {
			violate(ableQuorum, "replica %d is blocked, and sends %v", s.ID(), &m)
		}
	}
	if s.after.Role != core.RoleLeader {
		return
	}

	if m := s.in.Message; m != nil && m.Term == s.after.Term && m.AppendEntriesResponse.Blocked {
		if p := s.peer(m.From); p.ID != 0 && p.MissingBoot == 0 && !p.Blocked {
			violate(ableQuorum, "replica %d ignores %v", s.ID(), m)
		}
	}

	unblocked := func(id core.ReplicaID) bool { return !s.peer(id).Blocked && !(id == s.ID() && s.blocked()) }
	able := func(id core.ReplicaID) bool {
		p := s.peer(id)
		return unblocked(id) && (id == s.ID() || (!p.Missing && !p.Unfit && p.QuietTicks < s.Config.ElectionTicks))
	}
	if before := &s.configuration; c.Index > before.Index && spec.Quorum(before, able) && !spec.Quorum(&c, unblocked) {
		violate(ableQuorum, "replica %d changes to the voters %v, whose quorum needs a blocked replica", s.ID(), c.Voters)
	}
}

// lacksQuorum reports whether this replica leads, and no quorum of the voters of c has responded within an election timeout.
func (n *Node) lacksQuorum(c *core.Configuration) bool {
	var silent []core.ReplicaID
	n.Raft.Peers(func(p *core.Progress) {
		if p.ID != n.ID() && (p.Lost || p.QuietTicks >= n.Config.ElectionTicks) {
			silent = append(silent, p.ID)
		}
	})
	return len(silent) > 0 && !spec.Quorum(c, func(id core.ReplicaID) bool { return !slices.Contains(silent, id) })
}

// checkPromotions checks the learners that a leader has promoted according to plan.
func checkPromotions(c *Claim, nodes []*Node) {
	if c.lacksQuorum {
		return // as a last resort, a leader promotes a blocked learner too
	}
	for _, id := range c.after.Voters {
		n := find(nodes, id)
		promoted := id != c.replica && c.before.Promotes(id) && !c.before.Votes(id)
		if promoted && n != nil && !n.wasAble {
			violate(ableQuorum, "replica %d promotes replica %d, which has been blocked ever since it became a member", c.replica, id)
		}
	}
}
