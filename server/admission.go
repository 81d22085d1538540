package server

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
)

// admission decides how many commands may be in flight, and makes the other callers wait. It is the only user of package
// backpressure. Any goroutine may use it.
//
// It has two limits. A synchronous proposal needs a slot before it is queued or forwarded (awaitOwnSlot, awaitSlot), and
// the leader's loop takes only so many proposals from the inbox (proposalsMax). Both follow from the measurements that
// the state machine and the loop report (noteApplying, noteApplied, noteRoundTrip). The bounds in bytes are elsewhere:
// the inbox has its own, and logLimit that of the log.
type admission struct {
	id              core.ReplicaID
	waitingBytesMax uint64

	published *published

	meter backpressure.Meter
}

type (
	// admissionWindow has this replica's commands for one leader in one term.
	admissionWindow = backpressure.Window
	// admissionSlot is the place of one command in a window. Its holder releases it when the command has its outcome. The
	// zero value holds nothing.
	admissionSlot = backpressure.Slot
)

// newWindow returns the window for a leadership. Callers stop waiting for it when ended is closed.
func (a *admission) newWindow(ended <-chan struct{}) *admissionWindow {
	return backpressure.NewWindow(&a.meter, a.waitingBytesMax, ended)
}

// awaitSlot waits until a request may be sent to the leader lead. Only proposals need a slot. After an error, the request
// has had no effect.
func (a *admission) awaitSlot(ctx context.Context, lead *leadership, r *request) (admissionSlot, error) {
	if r.kind != requestPropose {
		return admissionSlot{}, nil
	}

	slot, err := lead.window.Enter(ctx, r.bytes())
	switch {
	case err == nil:
		return slot, nil
	case err == backpressure.ErrEnded:
		return slot, &RefusedError{Reason: core.RefusedLeadershipLost}
	case ctx.Err() != nil:
		return slot, fmt.Errorf("%w: %w", &RefusedError{Reason: core.RefusedUnappliedFull}, ctx.Err())
	}
	return slot, &RefusedError{Reason: core.RefusedUnappliedFull}
}

// awaitOwnSlot is awaitSlot for a request to this replica's loop. One that does not lead needs no slot to refuse it.
func (a *admission) awaitOwnSlot(ctx context.Context, r *request) (admissionSlot, error) {
	for lead := a.published.leadership(); lead.leader == a.id; lead = a.published.leadership() {
		slot, err := a.awaitSlot(ctx, lead, r)
		if err == nil || ctx.Err() != nil || !isClosed(lead.ended) {
			return slot, err
		}
	}
	return admissionSlot{}, nil
}

// proposalsMax returns how many more proposals the loop may take from the inbox.
func (a *admission) proposalsMax(st *core.Status) int {
	if st.Role != core.RoleLeader { // it refuses them all
		return math.MaxInt
	}

	bound := core.Index(a.meter.LogMax())
	return int(bound - min(bound, st.Last.Index-st.Applied))
}

// noteApplying is called when the state machine begins to apply entries.
func (a *admission) noteApplying(begin time.Time) { a.meter.NoteApplying(begin) }

// noteApplied measures a task that has applied entries.
func (a *admission) noteApplied(t *replica.Task, took time.Duration) {
	commands := 0
	for i := range t.Entries {
		if t.Entries[i].Kind == core.EntryCommand && !t.Skipped() {
			commands++
		}
	}
	a.meter.NoteApplied(commands, took)
}

// noteRoundTrip takes the time that the network needs for a command, or zero if the replicas are near.
func (a *admission) noteRoundTrip(trip time.Duration) { a.meter.SetRoundTrip(trip) }

// inUse reports whether a command holds a slot, or waits for one.
func (a *admission) inUse() bool { return a.published.leadership().window.InUse() }
