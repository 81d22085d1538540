package membercheck

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func TestRemovalFreesTheAddressOfAnyMember(t *testing.T) {
	c := core.Configuration{Voters: []core.ReplicaID{1, 2, 3},
		Members: []core.Member{{ID: 1, Address: "a:1"}, {ID: 2, Address: "b:1"}, {ID: 3, Address: "c:1"}}}
	check := func(operations ...core.Operation) error {
		return Change(&c, &core.Change{Operations: operations}, true, func(core.ReplicaID) string { return "" })
	}

	for _, m := range c.Members {
		add := core.Operation{Kind: confchange.AddVoter, ID: 4, Address: m.Address}
		if check(add) == nil {
			t.Errorf("a new member may share the address of member %d", m.ID)
		}
		if err := check(core.Operation{Kind: confchange.Remove, ID: m.ID}, add); err != nil {
			t.Errorf("a new member cannot replace member %d at its address: %v", m.ID, err)
		}
	}
}
