package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// This file has the reactions that consist of several faults and requests in a row.

// snapshotAll asks every replica for a snapshot. Snapshots of the same index differ in their bytes, and a follower's own
// snapshot races with the one that it is receiving.
func (r *reflexes) snapshotAll() {
	for i := range r.w.hosts {
		r.w.queue.push(r.w.now, eventWantSnapshot, uint8(i), r.w.hosts[i].incarnation)
	}
}

// outrun cuts off h, or another replica if h leads, while the leader commits commands. The snapshots that follow leave
// it in need of one.
func (r *reflexes) outrun(h *host, leader int) {
	w, at := r.w, h.index
	if at == leader {
		at = (at + 1 + w.source.Choose(r.details, max(w.installed-1, 1))) % w.installed
	}
	r.cutOff(at, leader)
	r.burst(leader)
	r.later(r.upTo(8), plan.ReactSnapshotAll, leader, 0)
}

// reboot cuts the power of the replicas in set, and restarts them so soon that their peers notice no silence, and
// messages for the old processes reach the new ones.
func (r *reflexes) reboot(kind scenario.FaultKind, set uint64) {
	w := r.w
	for i := range w.hosts {
		if h := &w.hosts[i]; set>>i&1 != 0 && h.replica != nil {
			h.stop(downPower)
			w.queue.push(w.now+r.upTo(1), eventStart, uint8(i), h.incarnation)
		}
	}
	w.fault(kind)
	w.emitFault(-1, uint64(kind), 0, set, 0, show.Set(set)+", briefly")
}

// lag stalls the disk of h, lets its memory run ahead with commands and a snapshot, and then cuts the power: soon
// after h has applied what its disk lacks, or when that has taken too long. The others can commit without h only if
// their disks work, so one replica lags at a time.
func (r *reflexes) lag(h *host, leader int) {
	w := r.w
	if h.replica == nil || (r.lagging != nil && !r.lagging.retired) {
		return
	}
	r.lagging = h
	nanos := electionNanos(w.scenario)/2 + r.upTo(16)
	r.nemesis.slotFor(scenario.FaultDiskStall, h.index, nanos, "until the power fails")
	h.disk.stalledUntil = max(h.disk.stalledUntil, w.now+nanos+1)
	h.replanSync()
	if leader >= 0 {
		r.burst(leader)
	}
	r.later(r.upTo(4), plan.ReactSnapshotAll, h.index, 0)
	r.later(nanos, reactBlackOut, h.index, 0)
}

// blackOut ends a lag. The power fails at h alone, in the middle of the writes that have piled up there, or everywhere,
// so that no other replica's memory can make up for the loss.
func (r *reflexes) blackOut(h *host) {
	if r.lagging != h {
		return
	}
	r.lagging, h.disk.stalledUntil = nil, 0
	switch n := r.w.source.Choose(r.details, 4); {
	case n == 1:
		r.strike(plan.ReactTear, h)
		h.replanSync()
	case n == 2 && r.w.scenario.Faults.Has(scenario.FaultPowerAll):
		r.reboot(scenario.FaultPowerAll, r.w.machines())
	default:
		r.strike(plan.ReactReboot, h)
	}
}

// churn moves leadership several times in a row, with new requests at h before each move. Half of the time, something
// keeps them pending: its disk or its state machine stalls, or some of its messages are held up.
func (r *reflexes) churn(h *host) {
	r.churns, r.churned = 2+r.w.source.Choose(r.details, 4), h.index
	if n := r.w.source.Choose(r.details, 6); n >= 3 {
		r.strike([...]plan.Reaction{plan.ReactHoldSync, plan.ReactStallApply, plan.ReactFilter}[n-3], h)
	}
	r.strike(reactRequests, h)
}

// churnRequests begins a round of a churn.
func (r *reflexes) churnRequests(h *host) {
	r.burst(h.index)
	if h.replica != nil {
		r.request(h.index)
	}
	r.later(r.upTo(1), reactMoveLeader, h.index, 0)
}

// moveLeader ends a round of a churn, with a transfer or a partition. Leadership often returns to h.
func (r *reflexes) moveLeader(h *host, leader int) {
	switch n := r.w.source.Choose(r.details, 4); {
	case leader < 0:
	case n == 3 || !r.requests(plan.OpTransfer):
		r.strike(plan.ReactFlap, h)
	case n == 2 || leader == h.index:
		r.operator.ask(plan.OpTransfer, leader)
	default:
		r.operator.send(plan.OpTransfer, leader, core.Change{}, h.id)
	}
}
