package serversim

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
)

// backlog lets a member fall behind by several segments, which the leader then has to read back. An isolated member needs
// entries after the leader's snapshot. One with a stalled disk still responds, so the leader keeps compacted entries for
// it. The member must catch up even while those cannot be read.
func (s *step) backlog() {
	w, c, n := s.world, s.cluster, s.node
	if len(c.members()) < 3 || !w.await("convergence before a backlog", c.converged) {
		return
	}
	defer w.disturb(allSlots...)()

	var back func()
	if s.is("isolated") {
		back = w.isolate(n)
		w.Network.BlackHole(s.site())
	} else {
		back = n.currentDisk().Begin(hardware.Stalled)
	}
	Sleep(w.Context(), 1500*time.Millisecond) // it may have been the leader

	pause := 4 * (w.Plan.Latency + w.Plan.SyncTime)
	s.writeLarge(12, pause)
	for _, r := range w.replicas() {
		if s.is("stalled") && r.process.node != n {
			r.attempt((*Replica).takeSnapshot)
		}
	}
	s.writeLarge(6, pause)

	var repair engine.Undo
	defer repair.Run()
	for _, r := range w.replicas() {
		if !s.is("intact") && r.process.node != n {
			repair.Add(r.process.system.BreakSegments(s.is("corrupt-segments")))
		}
	}
	back()
	w.await("convergence after a backlog", c.converged)
}
