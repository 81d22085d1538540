package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// What a message calls for is done in the step that brings it, in any weather. If it is not, a heartbeat or a client's retry makes up for
// it, later, and the cluster is only slower.

// react gives a message to the replica, and looks at what it has done about it.
func (mon *replicaMonitor) react(m *core.Message) {
	r := mon.replica.Core()
	waiting, unapplied := 0, uint64(0)
	if m.Kind == core.KindReadIndexResponse {
		waiting = mon.readsAnsweredBy(m)
	} else if mon.work.busy && len(m.AppendEntries.Entries) > 0 {
		unapplied = mon.unappliedMax()
	}
	err := mon.replica.Receive(m)
	switch {
	case mon.replica.Halted() != nil:
	case err != nil:
		mon.w.checker.OnError(mon.index, err)
	case waiting > 0 && r.Status().ReadsWaiting >= waiting:
		mon.fail(PropertyPromises, "it has got %v for its latest request, and all its %d reads still wait for the leader", m, waiting)
	case unapplied > 0 && r.UnappliedBytes() > unapplied:
		mon.fail(PropertyRoom, "its state machine is busy, and after %v it holds %d bytes that are not applied; want at most %d", m, r.UnappliedBytes(), unapplied)
	case m.Kind == core.KindAppendEntriesResponse && m.AppendEntriesResponse.Reject:
		mon.checkProbes(m)
	}
}

// readsAnsweredBy returns how many reads wait for the leader if m is its answer for some of them, and otherwise zero.
func (mon *replicaMonitor) readsAnsweredBy(m *core.Message) int {
	if mon.layer != nil || m.ReadIndexResponse.ID != mon.reads.request {
		return 0
	}
	s := mon.replica.Core().Status()
	if s.Role != core.RoleFollower || s.Term != m.Term || s.Term != mon.reads.sure {
		return 0
	}
	return s.ReadsWaiting
}

// unappliedMax returns how many bytes may wait to be applied after an append; zero: any number. A follower whose state machine has nothing to do takes all
// entries, because they may need it to be committed.
func (mon *replicaMonitor) unappliedMax() uint64 {
	r := mon.replica.Core()
	if s := r.Status(); s.Commit <= s.Applied {
		return 0
	}
	return max(r.UnappliedBytes(), r.Settings().Limits.UnappliedBytes)
}

// checkProbes: a leader whose append was rejected has a probe on its way, if its log has the place to try next.
func (mon *replicaMonitor) checkProbes(m *core.Message) {
	r := mon.replica.Core()
	s := r.Status()
	r.Peers(func(p *progress.Progress) {
		if p.ID == m.From && s.Term == m.Term && p.Boot == m.Boot && p.State == progress.Probe && !p.ProbeSent && !p.Lost && p.Next >= s.First {
			mon.fail(PropertyPromises, "it has got %v from replica %d, and sends no probe", m, m.From)
		}
	})
}
