package confchange

import (
	"errors"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/ids"
	"pgregory.net/rapid"
)

// finish takes a change through all its steps, as a leader does.
func finish(c Configuration, index *ids.Index) Configuration {
	for {
		*index++
		c.EntryID = ids.EntryID{Term: 1, Index: *index}
		switch {
		case c.IsJoint():
			c = c.Leave()
		case len(c.Planned) > 0:
			c = c.Enter()
		default:
			return c
		}
	}
}

// An ID is accepted if it is new and above all removed ones, and never if it was used. Leaders that call Begin may take
// turns with leaders that call BeginAnyOrder.
func TestIDsInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id := rapid.Custom(func(t *rapid.T) ids.ReplicaID { return ids.ReplicaID(rapid.IntRange(1, 9).Draw(t, "id")) })
		founder := id.Draw(t, "founder")
		c, used := Configuration{Voters: set{founder}}, set{founder}
		var index ids.Index
		var closed ids.ReplicaID // IDs up to here may be refused
		for range 25 {
			ops := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Operation {
				return Operation{Kind: rapid.SampledFrom([]OperationKind{AddVoter, AddLearner, Remove}).Draw(t, "kind"), ID: id.Draw(t, "id")}
			}), 1, 3).Draw(t, "operations")
			ordered := rapid.IntRange(0, 9).Draw(t, "ordered") == 0
			next, err := c.BeginAnyOrder(ops)
			if ordered {
				next, err = c.Begin(ops)
			}
			spent := slices.ContainsFunc(ops, func(op Operation) bool {
				return op.Kind != Remove && (op.ID <= closed || slices.Contains(used, op.ID))
			})
			if errors.Is(err, ErrUsedID) && !spent && !ordered {
				t.Fatalf("%v is refused in %+v, although only %v were used", ops, c, used)
			}
			if err != nil {
				continue
			}
			for _, op := range ops {
				switch {
				case op.Kind == Remove:
					closed = max(closed, op.ID)
				case slices.Contains(used, op.ID):
					t.Fatalf("id %d is reused in %+v", op.ID, c)
				default:
					used = append(used, op.ID)
				}
			}
			c = finish(next, &index)
			if ordered {
				closed = slices.Max(used)
			}
			for _, id := range used {
				if c.Retired(id) == c.Has(id) {
					t.Fatalf("%+v: replica %d is neither a member nor retired", c, id)
				}
			}
		}
	})
}

func TestPromoteNowLeavesTheRestOfThePlan(t *testing.T) {
	c := Configuration{Voters: set{1}, Learners: set{2, 3}, Planned: []Planned{{Promote, 2}, {Promote, 3}}, Highest: 3}
	next, err := c.Begin([]Operation{{Kind: PromoteNow, ID: 3}})
	want := Configuration{Voters: set{1, 3}, Learners: set{2}, Planned: []Planned{{Promote, 2}}, Highest: 3}
	if err != nil || !next.Equal(&want) {
		t.Errorf("got %+v, %v; want %+v", next, err, want)
	}
	if _, err := c.Begin([]Operation{{Kind: PromoteNow, ID: 1}}); !errors.Is(err, ErrNoMember) {
		t.Errorf("promoting a voter: %v", err)
	}
}

func TestRestateChangesOnlyTheFoundingConfiguration(t *testing.T) {
	c := Configuration{Voters: set{2, 5}, Members: []Member{{ID: 2, Address: "a", Priority: 1}}}
	restate := []Operation{{Kind: Restate, ID: 2}}
	if next, err := c.BeginAnyOrder(restate); err != nil || !next.Equal(&c) {
		t.Errorf("got %+v, %v; want %+v", next, err, c)
	}
	if _, err := c.Begin([]Operation{{Kind: Restate, ID: 3}}); !errors.Is(err, ErrNoMember) {
		t.Errorf("with a stranger's ID: %v", err)
	}

	c.Index = 7
	c.Learners = set{6}
	c.Planned = []Planned{{Promote, 6}}
	if _, err := c.BeginAnyOrder([]Operation{{Kind: Restate, ID: 6}}); !errors.Is(err, ErrNothing) {
		t.Errorf("after another configuration: %v", err)
	}
}

// Every plan for three voters and three learners is hurried by PromoteNow, for one learner at a time and for all at once.
func TestPromoteNowEndsWhereThePlanWould(t *testing.T) {
	const plans = 3 * 3 * 3 * 3 // each voter stays, is demoted or is removed; one to three learners are promoted
	for n := range plans {
		var operations, hurry []Operation
		rest := n
		for _, id := range (set{1, 2, 3}) {
			if kind := [...]OperationKind{0, Demote, Remove}[rest%3]; kind != 0 {
				operations = append(operations, Operation{Kind: kind, ID: id})
			}
			rest /= 3
		}
		for _, id := range (set{4, 5, 6})[:rest+1] {
			operations = append(operations, Operation{Kind: AddVoter, ID: id})
			hurry = append(hurry, Operation{Kind: PromoteNow, ID: id})
		}
		planned := settle(t, Configuration{Voters: set{1, 2, 3}}, operations...)
		entered := planned.Enter()
		want := entered.Leave()

		singly := planned
		for _, op := range hurry {
			singly = settle(t, singly, op)
		}
		if together := settle(t, planned, hurry...); !singly.Equal(&want) || !together.Equal(&want) {
			t.Errorf("the plan %v ends in %+v, or in %+v all at once; want %+v", planned.Planned, singly, together, want)
		}
	}
}

// settle begins a change, and leaves its joint configuration if it has one.
func settle(t *testing.T, c Configuration, operations ...Operation) Configuration {
	t.Helper()
	next, err := c.Begin(operations)
	if err != nil {
		t.Fatalf("%v in %+v: %v", operations, c, err)
	}
	return next.Leave()
}
