package serversim

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
)

// backlog lets a member fall behind by several segments, which the leader then has to read back. An isolated member needs
// entries after the leader's snapshot. One with a stalled disk still responds, so the leader keeps compacted entries for
// it. The member must catch up even while those cannot be read.
func (s *Step) backlog() {
	w, c, n := s.world, s.cluster, s.Node
	if len(c.Members()) < 3 || !w.Await("convergence before a backlog", c.Converged) {
		return
	}
	defer w.DisturbAll()()

	var back func()
	if s.Is("isolated") {
		back = w.strand(n)
	} else {
		back = n.CurrentDisk().Begin(hardware.Stalled)
	}
	Sleep(w.Context(), 1500*time.Millisecond) // it may have been the leader

	pause := 4 * (w.Plan.Latency + w.Plan.SyncTime)
	s.writeLarge(12, pause)
	if s.Is("stalled") {
		w.compactWithout(n)
	}
	s.writeLarge(6, pause)

	var repair engine.Undo
	defer repair.Run()
	for _, r := range w.Replicas() {
		if !s.Is("intact") && r.Process.Node != n {
			repair.Add(r.Process.System.BreakSegments(s.Is("corrupt-segments")))
		}
	}
	back()
	w.Await("convergence after a backlog", c.Converged)
}
