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

// Package backpressure decides how many commands may be in flight. This file supplies its measurements, and applies its
// limits.

// awaitSlot waits until a request may be sent to the leader lead. Only proposals need a slot. After an error, the request
// has had no effect.
func (s *Server) awaitSlot(ctx context.Context, lead *leadership, r *request) (backpressure.Slot, error) {
	if r.kind != requestPropose {
		return backpressure.Slot{}, nil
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
func (s *Server) awaitOwnSlot(ctx context.Context, r *request) (backpressure.Slot, error) {
	for lead := s.leadership.Load(); lead.leader == s.config.ID; lead = s.leadership.Load() {
		slot, err := s.awaitSlot(ctx, lead, r)
		if err == nil || ctx.Err() != nil || !isClosed(lead.ended) {
			return slot, err
		}
	}
	return backpressure.Slot{}, nil
}

// noteApplied measures a task that has applied entries.
func (s *Server) noteApplied(t *replica.Task, took time.Duration) {
	commands := 0
	for i := range t.Entries {
		if t.Entries[i].Kind == core.EntryCommand && !t.Skipped() {
			commands++
		}
	}
	s.meter.NoteApplied(commands, took)
}

// proposalsMax returns how many more proposals the loop may take from the inbox.
func (l *loop) proposalsMax() int {
	st := l.replica.Core().Status()
	if st.Role != core.RoleLeader { // it refuses them all
		return math.MaxInt
	}

	bound := core.Index(l.s.meter.LogMax())
	return int(bound - min(bound, st.Last.Index-st.Applied))
}
