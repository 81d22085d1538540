package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// snapshotter gets a durable and readable snapshot for a caller, and reports those that cannot be read. Any goroutine may
// use it. The loop's side is [saves].
//
// The replica replaces a snapshot that cannot be read; see replica.Replica.ChunkFailed.
type snapshotter struct {
	logger  *slog.Logger
	storage datadir.Storage

	lifetime  *lifetime
	published *published
	inbox     *inbox
	caller    *caller

	verifying chan struct{} // a lock; see awaitRead
}

// awaitSnapshot returns a durable snapshot of everything that this replica has applied, with data if that is set.
func (s *snapshotter) awaitSnapshot(ctx context.Context, data bool) (core.Snapshot, error) {
	before, _ := s.published.snapshot()
	at, err := s.executeSnapshot(ctx, replica.SnapshotRequest{Data: data, Urgent: true})
	if err != nil || at.Index == 0 || at.Index != before {
		return at, err
	}

	// This snapshot may be months old. If a newer one has just replaced it, it no longer matters.
	err = awaitRead(ctx, s.verifying, func() error { return s.readSnapshot(ctx, &at) }, func() {})
	switch {
	case err == nil || errors.Is(err, replica.ErrNoSnapshot):
		return at, nil
	case ctx.Err() != nil || isClosed(s.lifetime.closed):
		return core.Snapshot{}, cmp.Or(ctx.Err(), ErrClosed)
	default:
		return s.replaceSnapshot(ctx, at, data, err)
	}
}

// executeSnapshot returns the latest snapshot once that meets q.
func (s *snapshotter) executeSnapshot(ctx context.Context, q replica.SnapshotRequest) (core.Snapshot, error) {
	out := make(chan core.Snapshot, 1)
	_, err := s.caller.execute(ctx, request{kind: requestSnapshot, snapshot: q,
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
func (s *snapshotter) readSnapshot(ctx context.Context, at *core.Snapshot) error {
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

// quarantined reports whether the state is known to be wrong. One that is only in doubt must remain available as a snapshot.
func (s *snapshotter) quarantined() bool {
	d := s.published.divergence()
	return d.Stopped && !d.InDoubt
}

// chunkFailed reports a snapshot that cannot be read. If the inbox is full, the next attempt reports it again.
func (s *snapshotter) chunkFailed(snapshot *core.Snapshot, err error) {
	report := func(r *replica.Replica) {
		if s.quarantined() {
			return // the state is no better than the snapshot
		}
		before, _ := r.UnreadableSnapshots()
		r.ChunkFailed(snapshot, err)
		if after, _ := r.UnreadableSnapshots(); after > before {
			s.logger.Error("the latest snapshot cannot be read; a new one replaces it", "index", snapshot.Index, "error", err)
		}
	}
	_ = s.inbox.add(&request{kind: requestInspect, inspect: report, done: func(Result, error) {}})
}

// replaceSnapshot returns a later snapshot than at, whose reading has failed with readErr.
func (s *snapshotter) replaceSnapshot(ctx context.Context, at core.Snapshot, data bool, readErr error) (core.Snapshot, error) {
	if s.quarantined() {
		return core.Snapshot{}, fmt.Errorf("server: the latest snapshot cannot be read, and the state has diverged: %w", readErr)
	}

	s.chunkFailed(&at, readErr)
	replacement, err := s.executeSnapshot(ctx, replica.SnapshotRequest{Index: at.Index + 1, Data: data, Urgent: true})
	if err != nil {
		return core.Snapshot{}, fmt.Errorf("server: the latest snapshot cannot be read (%w), and was not replaced: %w", readErr, err)
	}
	return replacement, nil
}
