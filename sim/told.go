package sim

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// A replica tells its host why a snapshot could not be saved, what comes of a transfer, and when it has something to do next. A host relies on
// that, so it has to come, and in time. Events, and when snapshots are taken, are in package check.

// awaited is what a process was told to expect.
type awaited struct {
	did   uint64 // the messages and writes of the replica
	gave  uint64 // its tasks and answers
	seen  uint64 // all of that by the end of the previous event
	slept bool   // its host sleeps until the deadline that it was told
	vain  uint64 // how often its host woke for nothing
	begun uint64 // its ticks when the process started

	// failed is the error of the last save that its host was told of.
	failed error

	// tag is a transfer or resignation that is not answered, asked for at askedAt, in its ticks; zero: none.
	tag     uint64
	askedAt uint64
}

// saved reports a finished save to the replica, which has to tell at once if it has failed.
func (h *host) saved(t *replica.Task) {
	err := t.Err() // the task is the replica's again afterwards
	if n := h.machine.snapshots; n != 0 {
		h.w.failAt(Safety, h.index, PropertyPromises, fmt.Sprintf("it has saved a snapshot, and %d of its state machine are not closed", n))
	}
	h.awaited.failed = nil
	h.replica.Applied(t)
	if told := h.awaited.failed; !errors.Is(told, err) && h.replica.Halted() == nil {
		h.w.failAt(Safety, h.index, check.PropertyTrueEvents, fmt.Sprintf("a snapshot was saved with the error %v, but its host was told: %v", err, told))
	}
}

// SaveFailed implements replica.Host.
func (h *host) SaveFailed(err error, ticks uint64) {
	h.awaited.failed = err
	h.w.mark(check.MarkSaveFailed)
	h.w.checker.OnSaveFailed(h.index, ticks)
}

// checkAwaited fails the run if a transfer or resignation was not answered in time.
func (h *host) checkAwaited() {
	a, now := &h.awaited, h.clock.delivered
	if a.tag != 0 {
		if _, q := h.w.requests.find(a.tag); q == nil {
			a.tag = 0
		} else if _, most := (checkerWorld{h.w}).ElectionTicks(); now-a.askedAt >= uint64(most) {
			h.w.failAt(Safety, h.index, PropertyTransferAnswered, fmt.Sprintf("it was asked for a %v %d ticks ago, and has not answered", q.operator.ask, now-a.askedAt))
		}
	}
}
