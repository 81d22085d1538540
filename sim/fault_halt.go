package sim

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A replica halts when its disk fails or a snapshot cannot be restored. Its process then exits, and restarts later. Half of
// these processes linger for a moment first, like a host that checks Replica.Halted a little late: work in flight
// completes, and callers keep asking. Each request must get an answer, and the replica must do nothing else.

// linger sometimes keeps using a replica that has halted.
func (h *host) linger() {
	w := h.w
	if w.failure != nil || h.layer != nil || !w.source.Chance(w.stream("halted", h.index, 0), 1, 2) {
		return
	}
	h.lingers = true
	for len(h.work.tasks) > 0 && w.failure == nil {
		h.runTask()
	}
	h.replica.ProposeBatch(h.batch)
	h.batch = h.batch[:0]
	for _, kind := range []plan.Request{plan.OpBarrier, plan.OpTransfer, plan.OpUpdate} {
		slot := w.requests.take()
		q := &w.requests.slots[slot]
		q.admin.kind, q.admin.late, q.host, q.incarnation, q.read = kind, true, uint8(h.index), h.incarnation, kind == plan.OpBarrier
		h.receiveAdmin(slot)
	}
	h.replica.Tick(uint32(w.scenario.ElectionTicks), 0, false)
	h.replica.Completed(h.writes.appended, nil) // a late completion
	if h.replica.TakeSnapshot() {
		w.failAt(Safety, h.index, propertyHalted, "it takes a snapshot")
	}
	for slot := range w.requests.slots {
		if q := &w.requests.slots[slot]; q.out && int(q.host) == h.index {
			w.failAt(Safety, h.index, propertyAnsweredOnce, fmt.Sprintf(
				"the replica has halted, and request %#x gets no answer", w.requests.tag(uint32(slot))))
		}
	}
	h.lingers = false
}

// handleError implements errorHandler for a failed sync. The replica must halt. Its process then exits, and restarts
// later on a disk that may have lost writes.
func (n *nemesis) handleError(h *host, op failedOp, _ error) bool {
	w := n.w
	if op != failedSync || w.failure != nil {
		return op == failedSync
	}
	if h.replica.Halted() == nil {
		w.failAt(Safety, h.index, propertySync, "the replica did not halt after a failed sync")
		return true
	}
	w.fault(scenario.FaultDiskFail)
	w.publish(TraceEvent{
		Kind: TraceFault, Replica: h.index, Words: [4]uint64{uint64(scenario.FaultDiskFail)},
		Detail: show.Replica(uint64(h.id)) + ", a sync failed",
	})
	h.linger()
	why := downPower
	if h.disk.log != nil && w.source.Chance(h.disk.stream, 1, 2) {
		why = downCrash // the next process can then read data that is not durable
	}
	h.stop(why)
	w.queue.push(w.now+n.duration(), eventStart, uint8(h.index), h.incarnation)
	return true
}

// handleError implements errorHandler for the errors of FaultRestoreFail. The replica must halt with that error. Its
// process then exits, and restarts later.
func (m *rareFaults) handleError(h *host, op failedOp, err error) bool {
	w, why := m.w, replica.HaltStateMachine
	switch op {
	case failedRestore, failedTask:
		if op == failedRestore {
			why = replica.HaltRestore
		}
		if e := h.replica.Halted(); e == nil || e.Reason != why || !errors.Is(e, err) {
			w.failAt(Safety, h.index, propertyRestore, fmt.Sprintf(
				"a task of its state machine failed, and the replica did not halt with that error: %v; it says %v",
				err, e))
		}
		if w.failure != nil {
			return true
		}
	default:
		return false
	}
	w.fault(scenario.FaultRestoreFail)
	if op == failedRestore {
		w.mark(check.MarkRestoreFailed)
	}
	h.linger()
	h.stop(downCrash)
	w.queue.push(w.now+m.duration(), eventStart, uint8(h.index), h.incarnation)
	return true
}
