package server

import (
	"cmp"
	"context"
	"errors"
	"io"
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
//
// If nothing was applied since the latest snapshot, Snapshot reads that one instead, and replaces it if it is missing or
// corrupt.
func (s *Server) Snapshot(ctx context.Context) (core.Index, error) {
	at, err := s.awaitSnapshot(ctx, false)
	return at.Index, err
}

// awaitSnapshot returns a durable snapshot of everything that this replica has applied, with data if that is set.
func (s *Server) awaitSnapshot(ctx context.Context, data bool) (core.Snapshot, error) {
	before := core.Index(s.snapshotIndex.Load())
	at, err := s.executeSnapshot(ctx, replica.SnapshotRequest{Data: data, Urgent: true})
	if err != nil || at.Index == 0 || at.Index != before {
		return at, err
	}

	// This snapshot may be months old. If a newer one has just replaced it, it no longer matters.
	err = awaitRead(ctx, s.verifying, func() error { return s.readSnapshot(ctx, &at) }, func() {})
	switch {
	case err == nil || errors.Is(err, replica.ErrNoSnapshot):
		return at, nil
	case ctx.Err() != nil || isClosed(s.closed):
		return core.Snapshot{}, cmp.Or(ctx.Err(), ErrClosed)
	default:
		return s.replaceSnapshot(ctx, at, data, err)
	}
}

// executeSnapshot returns the latest snapshot once that meets q.
func (s *Server) executeSnapshot(ctx context.Context, q replica.SnapshotRequest) (core.Snapshot, error) {
	out := make(chan core.Snapshot, 1)
	_, err := s.execute(ctx, request{kind: requestSnapshot, snapshot: q,
		inspect: func(r *replica.Replica) { out <- r.Core().Snapshot() }})
	if err != nil {
		return core.Snapshot{}, err
	}
	return <-out, nil
}

// awaitRead calls read, but returns when ctx is done even if the disk hangs. If read succeeds after that, awaitRead calls
// release. Each read holds one of the slots, so that a hung disk does not collect goroutines.
func awaitRead(ctx context.Context, slots chan struct{}, read func() error, release func()) error {
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}

	result := make(chan error) // unbuffered, so that either the caller or release owns what read has opened
	go func() {
		defer func() { <-slots }()
		err := read()
		select {
		case result <- err:
		case <-ctx.Done():
			if err == nil {
				release()
			}
		}
	}()

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// readSnapshot reads a whole snapshot, so that the storage verifies it.
func (s *Server) readSnapshot(ctx context.Context, at *core.Snapshot) error {
	from, err := s.storage.OpenSnapshot(at)
	if err != nil {
		return err
	}
	defer from.Close()

	for ctx.Err() == nil {
		if _, err := io.CopyN(io.Discard, from, 1<<20); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (l *loop) requestSnapshot(r *request) {
	if len(l.saves) == savesMax {
		r.done(Result{}, &RefusedError{Reason: core.RefusedReadsFull})
		return
	}
	r.snapshot = l.replica.RequestSnapshot(r.snapshot)
	r.since = l.now
	l.saves = append(l.saves, r)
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
			l.space.policy.Reclaim(latest.Index)
			r.inspect(l.replica)
			r.done(Result{}, nil)
		case l.lacksEntry(r):
			r.done(Result{}, errNoEntry)
		default:
			return false
		}
		return true
	})
}

// SaveFailed implements replica.Host.
func (l *loop) SaveFailed(err error, retryTicks uint64) {
	l.s.measures.SnapshotsFailed.Add(1)
	l.s.logger.Error("cannot save a snapshot; the log grows, up to its limit, until a retry succeeds",
		"error", err, "retry", time.Duration(retryTicks)*l.tick)
	if errors.Is(err, vfs.ErrFull) {
		l.s.shortages.Set(shortage.Save, true)
		l.space.policy.Reclaim(l.space.latest.Index) // an abandoned transfer may hold the space
	}
	for _, r := range l.saves {
		r.done(Result{}, err)
	}
	l.saves = nil
}
