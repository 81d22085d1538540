package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The replica replaces a snapshot that cannot be read; see replica.Replica.ChunkFailed. This file reports such snapshots
// to it, and waits for their replacements.

// entryElections is how many election timeouts a replacement may wait for the entry that it needs. That covers an election.
const entryElections = 4

// errNoEntry ends that wait. There is no quorum, or the leader is of a release that does not append the entry.
var errNoEntry = errors.New("a replacement needs a later entry; make a write, and try again before this replica restarts")

// chunkFailed reports a snapshot that cannot be read. If the inbox is full, the next attempt reports it again.
func (s *Server) chunkFailed(snapshot *core.Snapshot, err error) {
	report := func(r *replica.Replica) {
		if s.comparison.stopped() {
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
func (s *Server) replaceSnapshot(ctx context.Context, at core.Snapshot, data bool, readErr error) (core.Snapshot, error) {
	if s.comparison.stopped() {
		return core.Snapshot{}, fmt.Errorf("server: the latest snapshot cannot be read, and the state has diverged: %w", readErr)
	}

	s.chunkFailed(&at, readErr)
	replacement, err := s.executeSnapshot(ctx, replica.SnapshotRequest{Index: at.Index + 1, Data: data, Urgent: true})
	if err != nil {
		return core.Snapshot{}, fmt.Errorf("server: the latest snapshot cannot be read (%w), and was not replaced: %w", readErr, err)
	}
	return replacement, nil
}

// lacksEntry reports whether a request for a snapshot has waited too long for its last entry to be committed.
func (l *loop) lacksEntry(r *request) bool {
	return r.snapshot.Index > l.seen.Commit && l.now-r.since >= entryElections*l.electionTimeout()
}
