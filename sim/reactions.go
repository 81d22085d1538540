package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// What a message calls for is done in the step that brings it, in any weather. If it is not, a heartbeat or a client's retry makes up for
// it, later, and the cluster is only slower.

// react gives a message to the replica, and looks at what it has done about it.
func (h *host) react(m *core.Message) {
	r := h.replica.Core()
	waiting, unapplied := 0, uint64(0)
	if m.Kind == core.KindReadIndexResponse {
		waiting = h.readsAnsweredBy(m)
	} else if h.work.busy && len(m.AppendEntries.Entries) > 0 {
		unapplied = h.unappliedMax()
	}
	err := h.replica.Receive(m)
	switch {
	case h.replica.Halted() != nil:
	case err != nil:
		h.w.checker.OnError(h.index, err)
	case waiting > 0 && r.Status().ReadsWaiting >= waiting:
		h.w.failAt(Safety, h.index, PropertyPromises, fmt.Sprintf("it has got %v for its latest request, and all its %d reads still wait for the leader", m, waiting))
	case unapplied > 0 && r.UnappliedBytes() > unapplied:
		h.w.failAt(Safety, h.index, PropertyRoom, fmt.Sprintf("its state machine is busy, and after %v it holds %d bytes that are not applied; want at most %d", m, r.UnappliedBytes(), unapplied))
	case m.Kind == core.KindAppendEntriesResponse && m.AppendEntriesResponse.Reject:
		h.checkProbes(m)
	}
}

// readsAnsweredBy returns how many reads wait for the leader if m is its answer for some of them, and otherwise zero.
func (h *host) readsAnsweredBy(m *core.Message) int {
	if h.layer != nil || m.ReadIndexResponse.ID != h.reads.request {
		return 0
	}
	s := h.replica.Core().Status()
	if s.Role != core.RoleFollower || s.Term != m.Term || s.Term != h.reads.sure {
		return 0
	}
	return s.ReadsWaiting
}

// unappliedMax returns how many bytes may wait to be applied after an append; zero: any number. A follower whose state machine has nothing to do takes all
// entries, because they may need it to be committed.
func (h *host) unappliedMax() uint64 {
	r := h.replica.Core()
	if s := r.Status(); s.Commit <= s.Applied {
		return 0
	}
	return max(r.UnappliedBytes(), r.Settings().Limits.UnappliedBytes)
}

// checkProbes: a leader whose append was rejected has a probe on its way, if its log has the place to try next.
func (h *host) checkProbes(m *core.Message) {
	r := h.replica.Core()
	s := r.Status()
	r.Peers(func(p *progress.Progress) {
		if p.ID == m.From && s.Term == m.Term && p.Boot == m.Boot && p.State == progress.Probe && !p.ProbeSent && !p.Lost && p.Next >= s.First {
			h.w.failAt(Safety, h.index, PropertyPromises, fmt.Sprintf("it has got %v from replica %d, and sends no probe", m, m.From))
		}
	})
}
