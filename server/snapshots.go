package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// The replica's planner decides when a snapshot begins and when a failed one is retried. The server only says what it
// needs, and keeps the callers that wait.

// savesMax bounds the requests that wait for a snapshot.
const savesMax = 1024

// Snapshot takes a snapshot now and compacts the log. Once the snapshot is durable, Snapshot returns the index of its
// last entry. Replicas also take snapshots automatically; see Config.SnapshotBytes. For a [replica.Persistent] state
// machine, the snapshot is a marker without data, and ends one entry before the last applied one.
func (s *Server) Snapshot(ctx context.Context) (core.Index, error) {
	at, err := s.awaitSnapshot(ctx, false)
	return at.Index, err
}

// awaitSnapshot returns a durable snapshot of everything that this replica has applied, with data if that is set.
func (s *Server) awaitSnapshot(ctx context.Context, data bool) (at core.Snapshot, err error) {
	out := make(chan core.Snapshot, 1)
	if _, err = s.execute(ctx, request{kind: requestSnapshot, snapshot: replica.SnapshotRequest{Data: data, Urgent: true},
		inspect: func(r *replica.Replica) { out <- r.Core().Snapshot() }}); err == nil {
		at = <-out
	}
	return at, err
}

func (l *loop) requestSnapshot(r *request) {
	if len(l.saves) == savesMax {
		r.done(Result{}, &RefusedError{Reason: core.RefusedReadsFull})
		return
	}
	r.snapshot = l.replica.RequestSnapshot(r.snapshot)
	l.saves = append(l.saves, r)
}

// compact requests any snapshot that is newer than the latest. One that is in progress suffices.
func (l *loop) compact() {
	l.replica.RequestSnapshot(replica.SnapshotRequest{Index: l.seen.Snapshot.Index + 1})
}

// reportSnapshots answers the requests that the latest snapshot meets, and publishes whether saves lack space.
func (l *loop) reportSnapshots() {
	l.s.shortages.Set(shortage.Save, errors.Is(l.replica.SnapshotErr(false), vfs.ErrFull) ||
		errors.Is(l.replica.SnapshotErr(true), vfs.ErrFull))
	if len(l.saves) == 0 {
		return
	}
	latest := l.replica.Core().Snapshot()
	l.saves = slices.DeleteFunc(l.saves, func(r *request) bool {
		switch {
		case r.snapshot.Data && l.s.comparison.stopped(): // a backup must not preserve a wrong state
			r.done(Result{}, l.divergedError())
		case r.snapshot.MetBy(&latest):
			r.inspect(l.replica)
			r.done(Result{}, nil)
		default:
			return false
		}
		return true
	})
}

// SaveFailed implements replica.Host.
func (l *loop) SaveFailed(err error, retryTicks uint64) {
	l.s.measures.SnapshotsFailed.Add(1)
	l.s.logger.Error("cannot save a snapshot; the log grows, up to its limit in memory, until a retry succeeds",
		"error", err, "retry", time.Duration(retryTicks)*l.tick)
	for _, r := range l.saves {
		r.done(Result{}, err)
	}
	l.saves = nil
}
