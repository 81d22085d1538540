package sim

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A replica halts when its disk fails, or a snapshot cannot be read. Its process ends, and starts again later. Half of them
// go on for a moment before that, as with a host that looks at Replica.Halted a little late: what was under way is
// reported, and callers still ask. Each gets an answer, and nothing else leaves the replica any more.

// linger has the process of a replica that has halted go on for a moment, or not.
func (h *host) linger() {
	w := h.w
	if w.failure != nil || h.layer != nil || !w.source.Chance(w.stream("halted", h.index, 0), 1, 2) {
		return
	}
	h.lingers = true
	for h.work.tasks.len() > 0 && w.failure == nil {
		h.runTask()
	}
	h.replica.ProposeBatch(h.batch)
	h.batch = h.batch[:0]
	for _, kind := range []plan.Request{plan.OpBarrier, plan.OpTransfer, plan.OpUpdate} {
		slot := w.requests.take()
		q := &w.requests.slots[slot]
		q.operator.ask, q.operator.late, q.host, q.incarnation, q.read = kind, true, uint8(h.index), h.incarnation, kind == plan.OpBarrier
		h.operatorRequest(slot)
	}
	h.replica.Tick(uint32(w.scenario.ElectionTicks), 0, false)
	h.replica.Completed(h.writes.appended, nil) // a report that comes late
	if h.replica.TakeSnapshot() {
		h.goesOn("it takes a snapshot")
	}
	for slot := range w.requests.slots {
		if q := &w.requests.slots[slot]; q.out && int(q.host) == h.index {
			w.failAt(Safety, h.index, PropertyAnsweredOnce, fmt.Sprintf("the replica has halted, and request %#x gets no answer", w.requests.tag(uint32(slot))))
		}
	}
	h.lingers = false
}

// goesOn fails the run if the replica has halted: it does something all the same.
func (h *host) goesOn(what string) {
	if h.lingers {
		h.w.failAt(Safety, h.index, PropertyHalted, what)
	}
}

// ReadSnapshot implements replica.Storage. A step with proposals can read everything: if the replica halted then, the
// simulator could not tell which entries they became.
func (s storage) ReadSnapshot(snap *core.Snapshot, offset uint64, p []byte) (int, error) {
	if s.h.unsendable && !s.h.proposing {
		return 0, errUnreadable
	}
	return s.Storage.ReadSnapshot(snap, offset, p)
}

// tellUnsendable checks that a replica that could not read its snapshot for a peer has halted for that reason, and ends its process.
func (h *host) tellUnsendable(e *replica.HaltError) {
	w := h.w
	if e.Reason != replica.HaltRead || !errors.Is(e, errUnreadable) {
		w.checker.OnError(h.index, e)
		return
	}
	w.fault(FaultRestoreFail)
	h.linger()
	h.stop(downCrash, w.mishap.victims)
	w.queue.push(w.now+w.mishap.while(), eventStart, uint8(h.index), h.incarnation)
}
