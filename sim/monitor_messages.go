package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// A replica must react to a message in the step that delivers it, with or without faults. If it does not, a heartbeat
// or a client's retry hides the bug, and the cluster is merely slower.

// react passes a message to the replica, and checks its reaction.
func (mon *replicaMonitor) react(m *core.Message) {
	r := mon.replica.Core()
	waiting, unapplied := 0, uint64(0)
	if m.Kind == core.KindReadIndexResponse {
		waiting = mon.readsAnsweredBy(m)
	} else if mon.work.busy && len(m.AppendEntries.Entries) > 0 {
		unapplied = mon.unappliedMax()
	}
	overlaps := mon.reads.overlapped && m.Kind == core.KindReadIndexResponse
	before := 0
	if overlaps {
		before = r.Status().ReadsWaiting
	}
	err := mon.passBlocked(m)
	if overlaps && r.Status().ReadsWaiting < before {
		mon.reads.asked = mon.clock.Delivered // the oldest request may be answered, with later ones still in flight
	}
	switch {
	case mon.replica.Halted() != nil:
	case err != nil:
		mon.w.checker.OnError(mon.index, err)
	case waiting > 0 && r.Status().ReadsWaiting >= waiting:
		mon.fail(PropertyPromises,
			"it has got %v for its latest request, and all its %d reads still wait for the leader", m, waiting)
	case unapplied > 0 && r.UnappliedBytes() > unapplied:
		mon.fail(PropertyRoom,
			"its state machine is busy, and after %v it holds %d bytes that are not applied; want at most %d",
			m, r.UnappliedBytes(), unapplied)
	case m.Kind == core.KindAppendEntriesResponse && m.AppendEntriesResponse.Reject:
		mon.checkProbes(m)
	}
}

// readsAnsweredBy returns the number of reads that wait for the leader if m answers some of them, and otherwise zero.
func (mon *replicaMonitor) readsAnsweredBy(m *core.Message) int {
	if mon.layer != nil || m.ReadIndexResponse.ID != mon.reads.request {
		return 0
	}
	if mon.reads.overlapped && m.ReadIndexResponse.Refused == core.RefusedReadsFull {
		return 0 // it may be a duplicate, and earlier requests remain
	}
	s := mon.replica.Core().Status()
	if s.Role != core.RoleFollower || s.Term != m.Term || s.Term != mon.reads.sure {
		return 0
	}
	return s.ReadsWaiting
}

// unappliedMax returns how many unapplied bytes the replica may hold after an append, or zero if there is no limit. A
// follower with nothing to apply accepts all entries, because they may need its acknowledgement to commit.
func (mon *replicaMonitor) unappliedMax() uint64 {
	r := mon.replica.Core()
	if s := r.Status(); s.Commit <= s.Applied {
		return 0
	}
	return max(r.UnappliedBytes(), r.Settings().Limits.UnappliedBytes)
}

// checkProbes checks that a leader whose append was rejected has sent a probe, if its log still has the next position
// to try.
func (mon *replicaMonitor) checkProbes(m *core.Message) {
	r := mon.replica.Core()
	s := r.Status()
	r.Peers(func(p *progress.Progress) {
		if p.ID == m.From && s.Term == m.Term && p.Boot == m.Boot && p.State == progress.Probe && !p.ProbeSent &&
			!p.Lost && p.Next >= s.First {
			mon.fail(PropertyPromises, "it has got %v from replica %d, and sends no probe", m, m.From)
		}
	})
}
