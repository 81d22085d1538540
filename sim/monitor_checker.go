package sim

import (
	"cmp"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// checkerWorld implements the interface through which package check sees the cluster.
type checkerWorld struct{ w *clusterMonitor }

func (v checkerWorld) Fail(i int, p check.Property, detail string) {
	if p == check.PropertySameState && i >= 0 {
		m, index := &v.w.hosts[i].machine, v.w.hosts[i].machine.applied.Index
		if m.task != nil { // it has just applied an entry
			detail += ". " + v.w.beginningText(m.restored)
			index = m.task.Entries[m.at-1].Index
		}
		detail += v.w.differenceText(&v.w.hosts[i], index)
	}
	v.w.failAt(Safety, i, p, detail)
}

func (v checkerWorld) Mark(m check.Mark) { v.w.mark(m) }

func (v checkerWorld) Exemptions() *exempt.Counts { return &v.w.result.Exemptions }

func (v checkerWorld) Founding() core.Configuration { return v.w.founding() }

func (v checkerWorld) Size() int { return len(v.w.hosts) }

func (v checkerWorld) ElectionTicks() (least, most uint32) {
	most = v.w.scenario.ElectionTicks
	return cmp.Or(v.w.scenario.Settings.ElectionTicks, most), most
}

func (v checkerWorld) HeartbeatTicks() uint32 {
	s := v.w.scenario
	return min(s.HeartbeatTicks, cmp.Or(s.Settings.HeartbeatTicks, s.HeartbeatTicks))
}

func (v checkerWorld) LeaseDrift() (ppm uint32, ok bool) {
	w, s := v.w, v.w.scenario
	// A lease reaches back at most one election timeout, so the drift bound holds again soon after the faults end.
	right := s.Faults&scenario.ClockFaults == 0 ||
		(w.phase == phaseHealed && w.now > w.recovery.HealedAt+2*electionNanos(s))
	return cmp.Or(s.LeaseDriftPPM, plan.TrueDriftPPM(s.DriftPPM)), right && len(s.Rates) == 0
}

func (v checkerWorld) LeaseTicks(i int) uint32 {
	h := &v.w.hosts[i].configured
	return min(h.own.election, h.agreed.election)
}

func (v checkerWorld) Ticks(i int) uint64 { return v.w.hosts[i].clock.Delivered }

func (v checkerWorld) Core(i int) check.Core { return v.w.hosts[i].replica.Core() }

func (v checkerWorld) Disk(i int) check.Disk { return v.w.hosts[i].disk.memory }

func (v checkerWorld) State(i int) uint64 { return v.w.hosts[i].machine.machine.Digest() }

func (v checkerWorld) Revision(i int) (n uint64, ok bool) {
	if v.w.revisions == nil {
		return 0, false
	}
	return v.w.revisions.Revision(v.w.hosts[i].machine.machine), true
}

func (v checkerWorld) Repeated(i int) bool {
	return v.w.sessions != nil && v.w.sessions.Repeated(v.w.hosts[i].machine.machine)
}

func (v checkerWorld) SnapshotBytes() uint64 { return v.w.scenario.SnapshotBytes }

func (v checkerWorld) Installed(i int) bool { return v.w.machines()>>i&1 != 0 }
