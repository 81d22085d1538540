package trial

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// tryRescue assumes that all other replicas are lost. After a rescue and a power loss, this replica must lead alone and
// commit all its entries.
func tryRescue(config core.Config, memory *replica.Memory) error {
	disk := memory.Clone()
	own := &writingHost{disk: disk}
	r, err := replica.New(config, resumed(disk), disk, own)
	if err != nil {
		return err
	}
	before, members, alone := r.Core().Status(), r.Core().Configuration(), []core.ReplicaID{config.ID}
	if replica.Rescue(disk, []core.ReplicaID{members.HighestID() + 1}) == nil {
		return errors.New("a rescue makes a non-member the only voter")
	}
	if !spec.Has(&members, config.ID) {
		return nil
	}
	if err := replica.Rescue(disk, alone); err != nil {
		return err
	}
	disk.PowerLoss(0, 0)
	if r, err = replica.New(config, resumed(disk), disk, own); err != nil {
		return err
	}
	r.Tick(2*config.ElectionTicks, 0, false)
	for range 2 { // complete its vote, and then the first entry of its term
		r.Completed(own.last, own.err)
	}
	st, c := r.Core().Status(), r.Core().Configuration()
	if _, chain, _ := r.Core().Position(before.Last.Index); st.Role != core.RoleLeader ||
		st.Commit <= before.Last.Index || chain != before.LastDigest ||
		!slices.Equal(c.Voters, alone) || c.Member(config.ID) != members.Member(config.ID) ||
		c.HighestID() != members.HighestID() {
		return fmt.Errorf("an election timeout after a rescue the replica is %+v with %+v; before it was %+v with %+v",
			st, c, before, members)
	}
	return nil
}
