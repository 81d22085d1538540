package trial

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// trySilence checks that a replica that receives nothing forgets its leader and, if it may campaign, starts one round
// of pre-votes after another. A disk that has been busy for busyTicks allows it a longer timeout.
func (c *isolatedCore) trySilence(busyTicks uint64, resigned bool) error {
	st, members, timeout := c.Status(), c.Configuration(), c.Settings().ElectionTicks
	spread := timeout + 4*uint32(min(busyTicks, 1<<24))
	wait := timeout + 2*spread // a core with twice the spread would also be correct
	if st.Role == core.RoleCandidate {
		wait = max(wait, 10*timeout) // a candidate waits for its voters' disks
	}
	campaigns := spec.Votes(&members, st.ID) && len(members.Voters) > 1 && !resigned && !st.Lost &&
		st.Missing == (core.EntryID{})
	round := uint64(0)
	for range 2 {
		if err := c.step(core.Input{Kind: core.InputTick, Ticks: wait}); err != nil || c.Status().Term > st.Term {
			return err // it had won its pre-vote
		}
		before := round
		for i := range c.out.Messages {
			round = max(round, c.out.Messages[i].RequestVote.Round)
		}
		if now := c.Status(); now.Leader != 0 || (campaigns && round == before) {
			return fmt.Errorf("it was a %v, has received nothing for %d ticks, and begins no round of pre-votes: %+v",
				st.Role, wait, now)
		}
	}
	if campaigns && !c.repeats(core.KindRequestVote) {
		return errors.New("its request for pre-votes is not answered, and it does not ask again within two heartbeats")
	}
	return nil
}

// repeats reports whether a message of that kind is sent within two heartbeat intervals.
func (c *isolatedCore) repeats(kind core.MessageKind) bool {
	return c.step(core.Input{Kind: core.InputTick, Ticks: 2 * c.Settings().HeartbeatTicks}) == nil &&
		slices.ContainsFunc(c.out.Messages, func(m core.Message) bool { return m.Kind == kind })
}

// tryRead checks that a follower repeats its ReadIndex request for as long as a read waits.
func (c *isolatedCore) tryRead() error {
	err := c.step(core.Input{Kind: core.InputRead})
	if err == nil && !c.repeats(core.KindReadIndex) && c.Status().ReadsWaiting > 0 {
		return errors.New(
			"its request for a read index is not answered, and it does not ask again within two heartbeats")
	}
	return err
}
