package trial

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// tryRequests gives a copy of a core a request that a run makes at most once, or lets time pass in which no peer
// answers, and checks its guarantees for that case.
func tryRequests(r *core.Raft, h Host, d *Rand) error {
	c := &isolatedCore{Raft: r.Clone()}
	// Finish any change of timeouts, so that the settings are the timeouts in effect.
	settings := c.Settings()
	settings.Everywhere = true
	if err := c.step(core.Input{Kind: core.InputConfigure, Settings: settings}); err != nil {
		return err
	}
	if err := errors.Join(c.tryLateReports(), c.trySnapshot(h.Unreadable)); err != nil {
		return err
	}
	switch st := c.Status(); {
	case d.OneIn(4):
		return c.tryFewerReads()
	case st.Role == core.RoleLeader && st.Successor == 0 && d.OneIn(2):
		return c.tryResignation(d)
	case st.Role == core.RoleLeader && d.OneIn(2):
		return c.tryWindows(d)
	case st.Role == core.RoleLeader && st.Persisted == st.Last.Index:
		return c.tryStall()
	case st.Role != core.RoleLeader && st.DurableTerm == st.Term && h.Idle:
		if st.Leader != 0 && d.OneIn(3) {
			return c.tryRead()
		}
		return c.trySilence(h.BusyTicks, h.Resigned)
	}
	return nil
}

// An isolatedCore is a core whose messages are dropped, and whose writes never complete.
type isolatedCore struct {
	*core.Raft
	out core.Ready
}

func (c *isolatedCore) step(in core.Input) error { return c.Step(&in, &c.out) }

// tryFewerReads lowers the limit on waiting reads to one. The core must refuse the reads that now exceed it.
func (c *isolatedCore) tryFewerReads() error {
	s := c.Settings()
	s.Limits.Reads = 1
	if err := c.step(core.Input{Kind: core.InputConfigure, Settings: s}); err != nil {
		return err
	}
	return c.CheckInvariants()
}

// tryLateReports checks that a repeated or outdated report from the host changes nothing.
func (c *isolatedCore) tryLateReports() error {
	st := c.Status()
	late := []core.Input{{Kind: core.InputPersisted, Persisted: core.Persisted{Term: st.DurableTerm}},
		{Kind: core.InputApplied, Applied: st.Applied / 2}}
	if old := c.Snapshot(); st.First > 2 {
		old.Index = min(st.First-2, old.Index)
		late = append(late, core.Input{Kind: core.InputSnapshotTaken, Snapshot: old})
	}
	for _, in := range late {
		err := c.step(in)
		if now := c.Status(); err != nil || now.DurableTerm != st.DurableTerm || now.DurableVote != st.DurableVote ||
			now.Applied != st.Applied || now.Snapshot != st.Snapshot {
			return fmt.Errorf("a late report of kind %d changes %+v into %+v; error: %v", in.Kind, st, now, err)
		}
	}
	return nil
}
