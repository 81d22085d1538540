package spec

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func ids(set int) (list []core.ReplicaID) {
	for id := range core.ReplicaID(4) {
		if set>>id&1 != 0 {
			list = append(list, id+1)
		}
	}
	return list
}

// The two statements of each rule agree on every configuration of four replicas.
func TestAgreesWithTheCore(t *testing.T) {
	for n := range 1 << 12 {
		c := &core.Configuration{Voters: ids(n), Outgoing: ids(n >> 4), Learners: ids(n >> 8 &^ n)}
		if len(c.Voters) == 0 {
			continue
		}
		if len(c.Learners) > 0 && len(c.Outgoing) == 0 {
			c.Planned = []confchange.Planned{{Kind: confchange.Promote, ID: c.Learners[0]},
				{Kind: confchange.Remove, ID: c.Voters[0]}}
			if got, want := slices.Sorted(slices.Values(PlannedVoters(c))), c.Enter().Voters; !slices.Equal(got, want) {
				t.Fatalf("%+v: the planned voters are %v, want %v", c, got, want)
			}
		}
		var each []core.ReplicaID
		c.Each(func(id core.ReplicaID) { each = append(each, id) })
		if !slices.Equal(Members(c), each) || Joint(c) != c.IsJoint() || HighestID(c) != c.HighestID() {
			t.Fatalf("%+v: members %v, joint %t, highest ID %d", c, Members(c), Joint(c), HighestID(c))
		}
		for _, id := range ids(15) {
			if Votes(c, id) != c.Votes(id) || Has(c, id) != c.Has(id) || Promotes(c, id) != c.Promotes(id) ||
				Alone(c, id) != c.Joint().Alone(id) {
				t.Fatalf("%+v: the rules disagree on replica %d", c, id)
			}
		}
		for set := range 16 {
			yes := func(id core.ReplicaID) bool { return set>>(id-1)&1 != 0 }
			won := c.IsQuorum(yes)
			if Quorum(c, yes) != won {
				t.Fatalf("%+v: Quorum of %v is %t", c, ids(set), !won)
			}
		}
	}
	for n := range 81 {
		a := core.EntryID{Term: core.Term(n % 3), Index: core.Index(n / 3 % 3)}
		b := core.EntryID{Term: core.Term(n / 9 % 3), Index: core.Index(n / 27)}
		if UpToDate(a, b) != a.UpToDate(b) {
			t.Fatalf("UpToDate(%v, %v) is %t", a, b, UpToDate(a, b))
		}
	}
}
