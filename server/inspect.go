package server

import (
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// Contents is what a stopped replica would start from.
type Contents struct {
	// Snapshot yields the state as of SnapshotIndex. It is nil if that index is zero, or if the state is in the files
	// of a persistent state machine.
	Snapshot      io.Reader
	SnapshotIndex core.Index
	// Entries follow the snapshot. Those up to Commit are committed, and later ones may be.
	Entries []core.Entry
	Commit  core.Index
	// Incomplete is set if the log has lost entries through corruption, which the replica would get from a leader.
	Incomplete bool
	// Tick is the unit of log time, or zero if the directory does not record it.
	Tick time.Duration
}

// Inspect calls f with the replica's snapshot and log, which are valid until f returns, and returns f's error. It
// changes no file. It fails while the replica runs, and does not support Config.Storage. For a directory that holds no
// replica, the error matches fs.ErrNotExist.
func (o Offline) Inspect(f func(Contents) error) error {
	return datadir.Inspect(datadir.Paths(o), func(c datadir.Contents) error { return f(Contents(c)) })
}
