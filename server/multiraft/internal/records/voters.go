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
	// IDs are in the order of Hosts. v0.5.0 and earlier leave them out.
	IDs []core.ReplicaID `json:"ids,omitempty"`
}

// Members returns the voters. Their IDs are zero if the set has none.
func (s VoterSet) Members() []core.Member {
	members := make([]core.Member, len(s.Hosts))
	for n, host := range s.Hosts {
		members[n].Address = host
		if len(s.IDs) == len(s.Hosts) {
			members[n].ID = s.IDs[n]
		}
	}
	return members
}

// VotersOf returns the voters of a committed configuration and of the latest one.
func VotersOf(committed, latest *core.Configuration) Voters {
	v := Voters{Committed: committed.Index}
	for _, c := range []*core.Configuration{committed, latest} {
		for _, ids := range [][]core.ReplicaID{c.Voters, c.Outgoing} {
			set := VoterSet{Index: c.Index, IDs: ids}
			for _, id := range ids {
				set.Hosts = append(set.Hosts, c.Member(id).Address)
			}
			if len(ids) > 0 && !slices.Contains(set.Hosts, "") {
				v.Sets = append(v.Sets, set)
			}
		}
	}
	return Voters{}.Merge(v)
}

// Merge combines two hosts' knowledge, and drops the sets that a committed configuration has succeeded.
func (v Voters) Merge(other Voters) Voters {
	all := Voters{Committed: max(v.Committed, other.Committed)}
	for _, set := range slices.Concat(v.Sets, other.Sets) {
		at := slices.IndexFunc(all.Sets, func(s VoterSet) bool {
			sameIDs := len(s.IDs) == 0 || len(set.IDs) == 0 || slices.Equal(s.IDs, set.IDs)
			return s.Index == set.Index && slices.Equal(s.Hosts, set.Hosts) && sameIDs
		})
		switch {
		case set.Index < all.Committed:
		case at < 0:
			all.Sets = append(all.Sets, set)
		case len(set.IDs) > 0:
			all.Sets[at] = set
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
