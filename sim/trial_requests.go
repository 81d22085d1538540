package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// tryRequests asks a copy of a core for something that operators ask for once in a run at most, or lets time pass in which nobody
// answers it. docs/promises.md says what it owes then.
func (h *host) tryRequests(d *dice) error {
	c := &loneCore{Raft: h.replica.Core().Clone()}
	// After this, no change of timeouts is under way, and its settings say what they are.
	settings := c.Settings()
	settings.Everywhere = true
	if err := c.step(core.Input{Kind: core.InputConfigure, Settings: settings}); err != nil {
		return err
	}
	if err := errors.Join(c.tryLateReports(), c.trySnapshot()); err != nil {
		return err
	}
	switch st := c.Status(); {
	case d.oneIn(4) && settings.ElectionTicks < 1<<16: // with room for longer ones
		return c.trySettings()
	case st.Role == core.RoleLeader && st.Successor == 0 && d.oneIn(2):
		return c.tryResignation(d)
	case st.Role == core.RoleLeader && d.oneIn(2):
		return c.tryWindows(d)
	case st.Role == core.RoleLeader && st.Persisted == st.Last.Index:
		return c.tryStall()
	case st.Role != core.RoleLeader && st.DurableTerm == st.Term && h.writes.told == h.writes.submitted && h.layer == nil:
		if st.Leader != 0 && d.oneIn(3) {
			return c.tryRead()
		}
		return c.trySilence(h.writes.busyTicksMax, h.resigned)
	}
	return nil
}

// loneCore is a core whose messages go nowhere, and whose disk writes nothing.
type loneCore struct {
	*core.Raft
	out core.Ready
}

func (c *loneCore) step(in core.Input) error { return c.Step(&in, &c.out) }

// trySettings changes the timeouts twice. A second change has to wait until the first is everywhere, and no longer. The reads that
// are too many for new limits are refused.
func (c *loneCore) trySettings() error {
	s := c.Settings()
	s.Limits.Reads = 1
	for _, step := range []struct {
		more       uint32
		everywhere bool
		want       error
	}{{1, false, nil}, {2, false, core.ErrConfig}, {1, true, nil}, {2, false, nil}, {1, false, nil}, {1 << 30, false, core.ErrConfig}} {
		next := s
		next.ElectionTicks, next.Everywhere = s.ElectionTicks+step.more, step.everywhere
		if err := c.step(core.Input{Kind: core.InputConfigure, Settings: next}); !errors.Is(err, step.want) {
			return fmt.Errorf("with %+v it is told %+v, and answers %v; want %v", c.Settings(), next, err, step.want)
		}
	}
	return c.CheckInvariants()
}

// tryResignation: a leader that resigns, or is to transfer leadership to any voter, turns to the fittest. If that does not answer, it
// gives up after an election timeout, and one that has resigned does not lead then.
func (c *loneCore) tryResignation(d *dice) error {
	const tag = 7
	id, members, timeout := c.Status().ID, c.Configuration(), c.Settings().ElectionTicks
	fitness, best := map[core.ReplicaID]uint64{}, uint64(0)
	c.Peers(func(p *progress.Progress) {
		if p.ID != id && slices.Contains(members.Voters, p.ID) && p.QuietTicks < timeout && !p.Unfit && !p.Lost && p.State != progress.Snapshot {
			fitness[p.ID] = uint64(1+p.Match)<<8 | uint64(members.Member(p.ID).Priority)
			best = max(best, fitness[p.ID])
		}
	})
	resigns, in := d.oneIn(2), core.Input{Kind: core.InputTransfer, Tag: tag}
	if resigns {
		in.Kind = core.InputResign
	}
	err := c.step(in)
	if to := c.Status().Successor; err != nil || fitness[to] != best {
		return fmt.Errorf("it is to give up leadership, and turns to replica %d (zero: none), but another is fitter; error: %v", to, err)
	}
	if best > 0 {
		err = c.step(core.Input{Kind: core.InputTick, Ticks: timeout})
	}
	done := slices.ContainsFunc(c.out.Done, func(d core.Done) bool { return d.Tag == tag })
	refused := slices.ContainsFunc(c.out.Refusals, func(r core.Refusal) bool { return r.Tag == tag })
	if role := c.Status().Role; err != nil || done != resigns || refused == resigns || resigns && role != core.RoleFollower {
		return fmt.Errorf("nobody takes over from it (it resigns: %t), and it is a %v, with %v done and %v refused; error: %v", resigns, role, c.out.Done, c.out.Refusals, err)
	}
	return nil
}

// tryStall: a leader whose next write never becomes durable tells its host within ten election timeouts.
func (c *loneCore) tryStall() error {
	// The first tick ends what is left of the wait for an earlier write.
	err := errors.Join(c.step(core.Input{Kind: core.InputTick}), c.step(core.Input{Kind: core.InputPropose, Proposals: make([]core.Proposal, 1)}))
	if err != nil || len(c.out.Accepted) == 0 {
		return err
	}
	err = c.step(core.Input{Kind: core.InputTick, Ticks: 10 * c.Settings().ElectionTicks})
	if err != nil || !slices.Contains(c.out.Events, core.Event{Kind: core.EventDiskStalled, Replica: c.Status().ID}) {
		return fmt.Errorf("its disk has stood still for ten election timeouts, and it tells its host %v; error: %v", c.out.Events, err)
	}
	return nil
}

// trySilence: a replica that hears nobody forgets its leader and, if it may, asks for pre-votes, in one round after another. A disk that
// was busy for so many ticks allows it a longer timeout.
func (c *loneCore) trySilence(busyTicks uint64, resigned bool) error {
	st, members, timeout := c.Status(), c.Configuration(), c.Settings().ElectionTicks
	wait := 3*timeout + 4*uint32(min(busyTicks, 1<<24))
	if st.Role == core.RoleCandidate {
		wait = max(wait, 10*timeout) // for the disks of its voters
	}
	campaigns := members.Votes(st.ID) && len(members.Voters) > 1 && !resigned && !st.Lost && st.Missing == (core.EntryID{})
	round := uint64(0)
	for range 2 {
		if err := c.step(core.Input{Kind: core.InputTick, Ticks: wait}); err != nil || c.Status().Term > st.Term {
			return err // it had won its pre-vote
		}
		before := round
		for i := range c.out.Messages {
			round = max(round, c.out.Messages[i].RequestVote.Round)
		}
		if now := c.Status(); now.Leader != 0 || campaigns && round == before {
			return fmt.Errorf("it was a %v, has heard nobody for %d ticks, and begins no round of pre-votes: %+v", st.Role, wait, now)
		}
	}
	if campaigns && !c.repeats(core.KindRequestVote) {
		return errors.New("nobody answers its request for pre-votes, and it does not ask again within two heartbeats")
	}
	return nil
}

// repeats reports whether a message of that kind is sent within two heartbeat intervals.
func (c *loneCore) repeats(kind core.MessageKind) bool {
	return c.step(core.Input{Kind: core.InputTick, Ticks: 2 * c.Settings().HeartbeatTicks}) == nil &&
		slices.ContainsFunc(c.out.Messages, func(m core.Message) bool { return m.Kind == kind })
}

// tryRead: a follower asks its leader again for as long as a read waits.
func (c *loneCore) tryRead() error {
	err := c.step(core.Input{Kind: core.InputRead})
	if err == nil && !c.repeats(core.KindReadIndex) && c.Status().ReadsWaiting > 0 {
		return errors.New("its request for a read index is not answered, and it does not ask again within two heartbeats")
	}
	return err
}

// tryWindows: of one proposal after another, peers that do not answer get what their windows hold, in messages or in bytes, and one more at most.
func (c *loneCore) tryWindows(d *dice) error {
	const holds = 2
	s := c.Settings()
	if d.oneIn(2) {
		s.Limits.InflightMessages = holds
	} else {
		s.Limits.InflightBytes = holds * new(core.Entry).Bytes()
	}
	err := c.step(core.Input{Kind: core.InputConfigure, Settings: s})
	for i := 0; i < 3*holds && err == nil; i++ {
		err = c.step(core.Input{Kind: core.InputPropose, Proposals: make([]core.Proposal, 1)})
		for _, m := range c.out.Messages {
			if i > holds && len(m.AppendEntries.Entries) > 0 {
				return fmt.Errorf("replica %d has answered none of %d appends, and is sent %v; the limits are %+v", m.To, i, &m, s.Limits)
			}
		}
	}
	return err
}

// tryLateReports: what a host has reported before, or what later reports have overtaken, changes nothing.
func (c *loneCore) tryLateReports() error {
	st := c.Status()
	late := []core.Input{{Kind: core.InputPersisted, Persisted: core.Persisted{Term: st.DurableTerm}}, {Kind: core.InputApplied, Applied: st.Applied / 2}}
	if old := c.Snapshot(); st.First > 2 {
		old.Index = st.First - 2
		late = append(late, core.Input{Kind: core.InputSnapshotTaken, Snapshot: old})
	}
	for _, in := range late {
		err := c.step(in)
		if now := c.Status(); err != nil || now.DurableTerm != st.DurableTerm || now.DurableVote != st.DurableVote || now.Applied != st.Applied || now.Snapshot != st.Snapshot {
			return fmt.Errorf("a late report of kind %d changes %+v into %+v; error: %v", in.Kind, st, now, err)
		}
	}
	return nil
}

// trySnapshot: a leader that takes a snapshot goes on sending the one before, unless it still sends an even older one. A peer that had to
// begin anew each time might never get one.
func (c *loneCore) trySnapshot() error {
	st := c.Status()
	streams := func() (latest, others int) {
		c.Peers(func(p *progress.Progress) {
			if p.State == progress.Snapshot && p.Stream.ID == st.Snapshot {
				latest++
			} else if p.State == progress.Snapshot {
				others++
			}
		})
		return latest, others
	}
	before, older := streams()
	s, ok := c.SnapshotAt(st.Applied)
	if before == 0 || older > 0 || !ok || s.Index <= st.Snapshot.Index {
		return nil
	}
	err := c.step(core.Input{Kind: core.InputSnapshotTaken, Snapshot: s})
	released := slices.ContainsFunc(c.out.Released, func(s core.Snapshot) bool { return s.EntryID == st.Snapshot })
	if after, _ := streams(); err != nil || after != before || released {
		return fmt.Errorf("%d peers receive its snapshot %v, and %d after it has taken another; released: %t, error: %v", before, st.Snapshot, after, released, err)
	}
	return nil
}
