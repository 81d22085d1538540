package records

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
)

// Voters is what is known of a group's voters: those of a committed configuration, and of any later ones. Its slices
// are never modified.
type Voters struct {
	Committed core.Index `json:"committed"`
	Sets      []VoterSet `json:"sets"`
}

// VoterSet has a host for each voter of the configuration at Index. A joint configuration has two sets.
type VoterSet struct {
	Index core.Index `json:"index"`
	Hosts []string   `json:"hosts"`
}

// VotersOf returns the voters of a committed configuration and of the latest one.
func VotersOf(committed, latest *core.Configuration) Voters {
	v := Voters{Committed: committed.Index}
	for _, c := range []*core.Configuration{committed, latest} {
		for _, ids := range [][]core.ReplicaID{c.Voters, c.Outgoing} {
			members := slices.DeleteFunc(slices.Clone(c.Members), func(m core.Member) bool {
				return !slices.Contains(ids, m.ID)
			})
			if hosts := addrs.Of(&core.Configuration{Members: members}); len(hosts) > 0 {
				v.Sets = append(v.Sets, VoterSet{c.Index, hosts})
			}
		}
	}
	return Voters{}.Merge(v)
}

// Merge combines two hosts' knowledge, and drops the sets that a committed configuration has succeeded.
func (v Voters) Merge(other Voters) Voters {
	all := Voters{Committed: max(v.Committed, other.Committed)}
	for _, set := range slices.Concat(v.Sets, other.Sets) {
		same := func(s VoterSet) bool { return s.Index == set.Index && slices.Equal(s.Hosts, set.Hosts) }
		if set.Index >= all.Committed && !slices.ContainsFunc(all.Sets, same) {
			all.Sets = append(all.Sets, set)
		}
	}
	return all
}

// Hosts returns the sorted addresses of all sets.
func (v Voters) Hosts() (all []string) {
	for _, set := range v.Sets {
		all = addrs.Union(all, set.Hosts)
	}
	return all
}
