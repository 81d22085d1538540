package sim

import (
	"fmt"
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// rollout is the faultDriver that upgrades a workload with two builds; see [Upgrades]. It raises the cluster version by
// the rules of package server: only to what every machine supports, and no older build starts after that was proposed.
type rollout struct {
	w       *world
	stream  choice.Stream
	newest  replica.Versioned // a state machine of the new build, which makes the upgrade commands
	old     uint32            // the highest version of the old build
	new     uint32
	wanted  uint32 // the highest version that was proposed
	undone  int    // rollbacks so far
	stopped bool
}

// rollbacksMax lets most rollouts finish within their run.
const rollbacksMax = 3

// versionsOf returns the version in effect in a state machine, and the highest one that it supports.
func versionsOf(m replica.StateMachine) (current, supported uint32) {
	if v, ok := m.(replica.Versioned); ok {
		return v.Versions()
	}
	return 1, 1
}

// begin implements faultDriver.
func (r *rollout) begin() {
	w := r.w
	if _, ok := w.workload.(workload.Disks); ok {
		w.misuse(propertyWorkload, "a workload with Upgrades cannot have Disks; without them, the simulator models the disks")
		return
	}
	r.newest, _ = w.workload.Machine().(replica.Versioned)
	_, r.old = versionsOf(w.upgrades.OldMachine())
	_, r.new = versionsOf(r.newest)
	if r.newest == nil || r.new < r.old {
		w.misuse(propertyWorkload, fmt.Sprintf("the new build supports version %d, and the old one version %d: the new "+
			"build must implement replica.Versioned, and support no lower version", r.new, r.old))
		return
	}
	for i := range w.hosts {
		w.hosts[i].oldBuild = true
	}
	r.stream = w.stream("rollout", 0, 0)
	r.plan()
}

// plan schedules the next move, so that a typical rollout takes about half as long as the clients are active.
func (r *rollout) plan() {
	w, s := r.w, r.w.scenario
	active := s.FaultNanos
	if t := &s.Traffic; t.OperationsMax != 0 {
		active = min(active, uint64(t.OperationsMax)*1e9/max(t.RatePerSecond, 1))
	}
	mean := max(active/uint64(2*s.Replicas+4*rollbacksMax), s.TickNanos)
	w.queue.push(w.now+mean/8*uint64(1+w.source.Choose(r.stream, 16)), eventRollout, 0, 0)
}

// handle implements faultDriver.
func (r *rollout) handle(event) {
	w := r.w
	if r.stopped {
		return
	}
	machines, old := w.machines(), uint64(0)
	for i := range w.hosts {
		if w.hosts[i].oldBuild {
			old |= 1 << i & machines
		}
	}
	common := r.new
	if old != 0 {
		common = r.old
	}
	switch {
	case old != machines && r.wanted <= r.old && r.undone < rollbacksMax && w.source.Chance(r.stream, 1, 3):
		r.undone++
		r.install(machines&^old, true)
	case r.maybeRaise(common):
	case old != 0:
		r.install(old, false)
	}
	r.plan()
}

// maybeRaise has a client submit the upgrade to version, unless the leader has applied it. It reports whether it has.
func (r *rollout) maybeRaise(version uint32) bool {
	w := r.w
	leader := w.leader()
	if leader < 0 {
		return false
	}
	if current, _ := versionsOf(w.hosts[leader].machine.machine); current >= version {
		return false
	}
	if r.wanted < version {
		r.wanted = version
		r.tell(-1, fmt.Sprintf("all replicas support version %d, which is now proposed", version))
	}
	for i := range w.hosts { // including spares
		w.hosts[i].oldBuild = w.hosts[i].oldBuild && version <= r.old
	}
	w.upgradeCommand = r.newest.UpgradeCommand(version, uint64(version))
	return true
}

// install restarts one of the machines in set with the other build.
func (r *rollout) install(set uint64, old bool) {
	w := r.w
	h := &w.hosts[nth(set, w.source.Choose(r.stream, bits.OnesCount64(set)))]
	what := " is upgraded to the new build"
	if old {
		what = " is rolled back to the old build"
	}
	r.tell(h.index, show.Replica(uint64(h.id))+what)
	if h.replica != nil {
		h.stop([...]downReason{downOrderly, downCrash}[w.source.Choose(r.stream, 2)])
		pause := electionNanos(w.scenario) / 8 * uint64(1+w.source.Choose(r.stream, 8))
		w.queue.push(w.now+pause, eventStart, uint8(h.index), h.incarnation)
	}
	h.oldBuild, h.kept = old, kept{}
	if model := h.machineDisk.model(); model != nil {
		model.survives = false
	}
}

func (r *rollout) tell(replica int, what string) {
	r.w.publish(TraceEvent{Kind: TraceFault, Replica: replica, Words: [4]uint64{uint64(scenario.FaultCrash)}, Detail: what})
}

// heal implements faultDriver. The cluster must recover with whatever mix of builds it has.
func (r *rollout) heal() { r.stopped, r.w.upgradeCommand = true, nil }
