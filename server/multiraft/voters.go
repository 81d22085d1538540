package multiraft

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// voters is what is known of a group's voters: those of a committed configuration, and of any later ones. Its slices are
// never modified.
type voters struct {
	Committed core.Index `json:"committed"`
	Sets      []voterSet `json:"sets"`
}

// voterSet has a host for each voter of the configuration at Index. A joint configuration has two sets.
type voterSet struct {
	Index core.Index `json:"index"`
	Hosts []string   `json:"hosts"`
}

func votersOf(committed, latest *core.Configuration) voters {
	v := voters{Committed: committed.Index}
	for _, c := range []*core.Configuration{committed, latest} {
		for _, ids := range [][]core.ReplicaID{c.Voters, c.Outgoing} {
			members := slices.DeleteFunc(slices.Clone(c.Members), func(m core.Member) bool { return !slices.Contains(ids, m.ID) })
			if hosts := addresses(&core.Configuration{Members: members}); len(hosts) > 0 {
				v.Sets = append(v.Sets, voterSet{c.Index, hosts})
			}
		}
	}
	return voters{}.merge(v)
}

// voters returns what this host knows of a group's voters.
func (g *group) voters() voters {
	if g.run == nil {
		return g.Voters
	}
	v := g.run.seat.Replica.View()
	return g.Voters.merge(votersOf(v.Committed, v.Latest))
}

// merge combines two hosts' knowledge, and drops the sets that a committed configuration has succeeded.
func (v voters) merge(other voters) voters {
	all := voters{Committed: max(v.Committed, other.Committed)}
	for _, set := range slices.Concat(v.Sets, other.Sets) {
		same := func(s voterSet) bool { return s.Index == set.Index && slices.Equal(s.Hosts, set.Hosts) }
		if set.Index >= all.Committed && !slices.ContainsFunc(all.Sets, same) {
			all.Sets = append(all.Sets, set)
		}
	}
	return all
}

func (v voters) hosts() (all []string) {
	for _, set := range v.Sets {
		all = union(all, set.Hosts)
	}
	return all
}
