// Package spec restates, from the dissertation, the rules that the simulator's checks need: how logs compare, who is a
// member, and what a quorum is. Package core has the same rules, but a check that called them would share their
// mistakes. The functions here read only the fields of core's types.
package spec

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// UpToDate reports whether a log that ends in a is at least as up to date as one that ends in b (§3.6.1).
func UpToDate(a, b core.EntryID) bool {
	if a.Term != b.Term {
		return a.Term > b.Term
	}
	return a.Index >= b.Index
}

// Joint reports whether c needs two majorities (§4.3).
func Joint(c *core.Configuration) bool { return len(c.Outgoing) != 0 }

// Votes reports whether id is a voter in either half of c.
func Votes(c *core.Configuration, id core.ReplicaID) bool {
	return slices.Contains(c.Voters, id) || slices.Contains(c.Outgoing, id)
}

// Has reports whether id is a voter or a learner of c.
func Has(c *core.Configuration, id core.ReplicaID) bool {
	return Votes(c, id) || slices.Contains(c.Learners, id)
}

// Retired reports whether id is no member of c, and can never become one.
func Retired(c *core.Configuration, id core.ReplicaID) bool { return id <= c.Highest && !Has(c, id) }

// Promotes reports whether c plans to make id a voter.
func Promotes(c *core.Configuration, id core.ReplicaID) bool {
	return slices.Contains(c.Planned, confchange.Planned{Kind: confchange.Promote, ID: id})
}

// Members returns each member of c once: the voters, the outgoing voters, and then the learners.
func Members(c *core.Configuration) []core.ReplicaID {
	all := slices.Clip(c.Voters)
	for _, id := range slices.Concat(c.Outgoing, c.Learners) {
		if !slices.Contains(all, id) {
			all = append(all, id)
		}
	}
	return all
}

// Member returns the address and the priority of id in c.
func Member(c *core.Configuration, id core.ReplicaID) core.Member {
	if i := slices.IndexFunc(c.Members, func(m core.Member) bool { return m.ID == id }); i >= 0 {
		return c.Members[i]
	}
	return core.Member{ID: id}
}

// HighestID returns the highest ID that c has or remembers.
func HighestID(c *core.Configuration) core.ReplicaID {
	return max(c.Highest, highest(c.Voters), highest(c.Outgoing), highest(c.Learners))
}

func highest(set []core.ReplicaID) (id core.ReplicaID) {
	for _, member := range set {
		id = max(id, member)
	}
	return id
}

// PlannedVoters returns the voters that c has once its plan is carried out.
func PlannedVoters(c *core.Configuration) []core.ReplicaID {
	voters := slices.Clone(c.Voters)
	for _, op := range c.Planned {
		voters = slices.DeleteFunc(voters, func(id core.ReplicaID) bool { return id == op.ID })
		if op.Kind == confchange.Promote {
			voters = append(voters, op.ID)
		}
	}
	return voters
}

// Quorum reports whether yes holds for a majority of the voters of c, and of its outgoing voters if it is joint.
func Quorum(c *core.Configuration, yes func(core.ReplicaID) bool) bool {
	return Majority(c.Voters, yes) && (!Joint(c) || Majority(c.Outgoing, yes))
}

// Majority reports whether yes holds for more than half of the voters.
func Majority(voters []core.ReplicaID, yes func(core.ReplicaID) bool) bool {
	n := 0
	for _, id := range voters {
		if yes(id) {
			n++
		}
	}
	return 2*n > len(voters)
}

// Alone reports whether id is the only voter of c.
func Alone(c *core.Configuration, id core.ReplicaID) bool {
	return Quorum(c, func(voter core.ReplicaID) bool { return voter == id })
}
