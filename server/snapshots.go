package server

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Sized is a state machine that knows its size. When the state has shrunk by a third, and by at least 8 MiB, the server
// takes a snapshot, which returns the disk space of the previous snapshot and of the log.
type Sized interface {
	replica.StateMachine
	// StateBytes estimates the size of the state. It is called after each batch of commands, and must be fast.
	StateBytes() uint64
}

// Snapshot takes a snapshot now and compacts the log. Once the snapshot is durable, Snapshot returns the index of its
// last entry. Replicas also take snapshots automatically; see Config.SnapshotBytes. For a [replica.Persistent] state
// machine, the snapshot is a marker without data, and ends one entry before the last applied one.
//
// If nothing was applied since the latest snapshot, Snapshot reads that one instead, and replaces it if it is missing or
// corrupt.
func (s *Server) Snapshot(ctx context.Context) (core.Index, error) {
	at, err := s.snapshotter.awaitSnapshot(ctx, false)
	return at.Index, err
}
