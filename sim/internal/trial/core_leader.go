package trial

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// tryResignation asks a leader to resign, or to transfer leadership to any voter. It must choose the most suitable
// voter. When that one does not answer, it must give up after an election timeout, and step down if it was resigning.
func (c *isolatedCore) tryResignation(d *Rand) error {
	const tag = 7
	id, members, timeout := c.Status().ID, c.Configuration(), c.Settings().ElectionTicks
	fitness, best := map[core.ReplicaID]uint64{}, uint64(0)
	c.Peers(func(p *core.Progress) {
		if p.ID != id && slices.Contains(members.Voters, p.ID) && p.QuietTicks < timeout && !p.Unfit && !p.Lost &&
			p.State != core.ProgressSnapshot {
			fitness[p.ID] = uint64(1+p.Match)<<8 | uint64(members.Member(p.ID).Priority)
			best = max(best, fitness[p.ID])
		}
	})
	resigns, in := d.OneIn(2), core.Input{Kind: core.InputTransfer, Tag: tag}
	if resigns {
		in.Kind = core.InputResign
	}
	err := c.step(in)
	if to := c.Status().Successor; err != nil || fitness[to] != best {
		return fmt.Errorf(
			"it is to give up leadership, and turns to replica %d (zero: none), but another is fitter; error: %v",
			to, err)
	}
	if best > 0 {
		err = c.step(core.Input{Kind: core.InputTick, Ticks: timeout})
	}
	done := slices.ContainsFunc(c.out.Done, func(d core.Done) bool { return d.Tag == tag })
	refused := slices.ContainsFunc(c.out.Refusals, func(r core.Refusal) bool { return r.Tag == tag })
	if role := c.Status().Role; err != nil || done != resigns || refused == resigns ||
		(resigns && role != core.RoleFollower) {
		return fmt.Errorf(
			"no replica takes over from it (it resigns: %t), and it is a %v, with %v done and %v refused; error: %v",
			resigns, role, c.out.Done, c.out.Refusals, err)
	}
	return nil
}

// tryStall checks that a leader whose next write never becomes durable reports that within ten election timeouts.
func (c *isolatedCore) tryStall() error {
	// The first tick ends any remaining wait for an earlier write.
	err := errors.Join(c.step(core.Input{Kind: core.InputTick}),
		c.step(core.Input{Kind: core.InputPropose, Proposals: make([]core.Proposal, 1)}))
	if err != nil || len(c.out.Accepted) == 0 {
		return err
	}
	err = c.step(core.Input{Kind: core.InputTick, Ticks: 10 * c.Settings().ElectionTicks})
	if err != nil || !slices.Contains(c.out.Events, core.Event{Kind: core.EventDiskStalled, Replica: c.Status().ID}) {
		return fmt.Errorf("its disk has stalled for ten election timeouts, and it reports %v; error: %v",
			c.out.Events, err)
	}
	return nil
}

// tryWindows proposes one entry after another, and checks that unresponsive peers are sent at most one append more than
// their window holds, in messages or in bytes.
func (c *isolatedCore) tryWindows(d *Rand) error {
	const holds = 2
	s := c.Settings()
	if d.OneIn(2) {
		s.Limits.InflightMessages = holds
	} else {
		s.Limits.InflightBytes = holds * new(core.Entry).Bytes()
	}
	err := c.step(core.Input{Kind: core.InputConfigure, Settings: s})
	for i := 0; i < 3*holds && err == nil; i++ {
		err = c.step(core.Input{Kind: core.InputPropose, Proposals: make([]core.Proposal, 1)})
		for _, m := range c.out.Messages {
			if i > holds && len(m.AppendEntries.Entries) > 0 {
				return fmt.Errorf("replica %d has answered none of %d appends, and is sent %v; the limits are %+v",
					m.To, i, &m, s.Limits)
			}
		}
	}
	return err
}

// trySnapshot checks that a leader that takes a snapshot keeps sending the previous one, unless it is still sending an
// even older one, or cannot read it. A peer that had to start over each time might never get a snapshot.
func (c *isolatedCore) trySnapshot(unreadable bool) error {
	st := c.Status()
	streams := func() (latest, others int) {
		c.Peers(func(p *core.Progress) {
			if p.State == core.ProgressSnapshot && p.Stream.ID == st.Snapshot {
				latest++
			} else if p.State == core.ProgressSnapshot {
				others++
			}
		})
		return latest, others
	}
	if unreadable {
		return nil
	}
	before, older := streams()
	s, ok := c.SnapshotAt(st.Applied)
	if latest := c.Snapshot(); before == 0 || older > 0 || !ok || s.Index <= st.Snapshot.Index || latest.IsMarker() {
		return nil
	}
	err := c.step(core.Input{Kind: core.InputSnapshotTaken, Snapshot: s})
	released := slices.ContainsFunc(c.out.Released, func(s core.Snapshot) bool { return s.EntryID == st.Snapshot })
	if after, _ := streams(); err != nil || after != before || released {
		return fmt.Errorf(
			"%d peers receive its snapshot %v, and %d after it has taken another; released: %t, error: %v",
			before, st.Snapshot, after, released, err)
	}
	return nil
}

// tryRepeatedOperation checks that a change with the same operation twice is refused, whatever the operation is.
func (c *isolatedCore) tryRepeatedOperation(d *Rand) error {
	members := c.Configuration()
	ids := slices.Concat(members.Voters, members.Learners)
	op := core.Operation{Kind: confchange.Update, ID: ids[d.Index(len(ids))], Address: "elsewhere"}
	switch d.below(3) {
	case 0:
		op = core.Operation{Kind: confchange.Remove, ID: op.ID}
	case 1:
		op = core.Operation{Kind: confchange.AddLearner, ID: members.HighestID() + 1}
	}
	change := core.Change{Operations: []core.Operation{op, op}}
	if err := c.step(core.Input{Kind: core.InputChange, Change: change}); err != nil || len(c.out.Accepted) > 0 {
		return fmt.Errorf("it does not refuse %v r%d, %[1]v r%[2]d; error: %v", op.Kind, op.ID, err)
	}
	return nil
}

// tryLongerLease doubles the election timeout everywhere, after which no follower answers. The followers' earlier
// promises end after the old timeout, so the lease must end then too.
func (c *isolatedCore) tryLongerLease() error {
	s := c.Settings()
	old := s.ElectionTicks
	if members := c.Configuration(); old >= 1<<16 || members.Joint().Alone(c.Status().ID) {
		return nil
	}
	tell := func(ticks uint32, everywhere bool) error {
		s.ElectionTicks, s.Everywhere = ticks, everywhere
		return c.step(core.Input{Kind: core.InputConfigure, Settings: s})
	}
	err := errors.Join(tell(old, true), tell(2*old, false), tell(2*old, true),
		c.step(core.Input{Kind: core.InputTick, Ticks: old}))
	if err != nil || c.Leased(0) {
		return fmt.Errorf(
			"its followers have promised to wait for %d ticks, and when so many have passed it relies on its lease, as the timeout is %d now; error: %v",
			old, 2*old, err)
	}
	return nil
}
