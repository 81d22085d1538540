package trial

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// Changes asks a copy of a leader for each single operation that does not fit its configuration: to add an ID that has
// been used, to change a replica that is not a member, and to promote one that is not a learner. It must refuse all.
func Changes(r *core.Raft) (f Failure) {
	c, members := &isolatedCore{Raft: r.Clone()}, r.Configuration()
	highest := spec.HighestID(&members)
	for id := core.ReplicaID(1); id <= highest+1 && f.Err == nil; id++ {
		var kinds []confchange.OperationKind
		if id <= highest {
			kinds = append(kinds, confchange.AddVoter, confchange.AddLearner)
		}
		if !spec.Has(&members, id) {
			kinds = append(kinds, confchange.Remove, confchange.Demote, confchange.Update)
		}
		if !slices.Contains(members.Learners, id) {
			kinds = append(kinds, confchange.Promote, confchange.PromoteNow)
		}
		for _, kind := range kinds {
			change := core.Change{Operations: []core.Operation{{Kind: kind, ID: id}}}
			if err := c.step(core.Input{Kind: core.InputChange, Change: change}); err != nil || len(c.out.Accepted) > 0 {
				f.note(Refusal, fmt.Errorf(
					"with the members %v and IDs used up to %d, it does not refuse %v r%d; error: %v",
					spec.Members(&members), highest, kind, id, err))
			}
		}
	}
	return f
}
