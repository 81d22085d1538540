package replica

import "github.com/seaworthy-raft/seaworthy/core"

// dueTimer drives a Timed state machine. When something is due and no client proposes anything, the leader proposes an
// entry itself to advance log time.
//
//	Task.Run calls Due -> due, command -> proposed when the clock reaches due -> applied, which calls Due again
//
// At most one such entry is in flight, and none while nothing is due. Followers only apply the leader's entry.
type dueTimer struct {
	due     uint64     // log time
	command []byte     // nil: nothing is due
	stamper dueStamper // or nil
	// entry is the index of the entry in flight, or zero.
	entry core.Index
	// pause is the number of ticks to wait after a refused attempt.
	pause uint64
}

// dueStamper is a Timed state machine that completes its command when that is proposed, as package service does with the
// date. StampDue is called concurrently with other methods.
type dueStamper interface{ StampDue(command []byte) []byte }

// timeTag marks the proposals that the replica makes itself. They are never reported to the host.
const timeTag = readTag | 1<<62

// ticksUntilDue returns the number of ticks until this replica must propose an entry for its state machine. waits is
// false if it has nothing to propose.
func (r *Replica) ticksUntilDue() (ticks uint64, waits bool) {
	p := &r.dueTimer
	if p.command == nil || p.entry != 0 || r.halted != nil {
		return 0, false
	}
	s := r.core.Status()
	if s.Role != core.RoleLeader {
		return 0, false
	}
	return max(p.due, s.Clock) - s.Clock + p.pause, true
}

// maybeProposeDue proposes an entry if something is due.
func (r *Replica) maybeProposeDue() {
	if ticks, waits := r.ticksUntilDue(); !waits || ticks > 0 {
		return
	}
	r.one[0] = core.Proposal{Tag: timeTag, Data: r.dueTimer.command}
	if stamper := r.dueTimer.stamper; stamper != nil {
		r.one[0].Data = stamper.StampDue(r.dueTimer.command)
	}
	r.in.Kind, r.in.Proposals = core.InputPropose, r.one[:]
	_ = r.step()
	r.one[0] = core.Proposal{}
}

// timeApplied notes what is due after a task.
func (r *Replica) timeApplied(t *Task) {
	p := &r.dueTimer
	p.due, p.command, p.stamper = t.due, t.dueCommand, t.stamper
	if p.entry <= t.Index {
		p.entry = 0
	}
}
