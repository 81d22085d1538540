package server

import (
	"log/slog"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// fetchLogInterval is the least time between two messages about followers that get entries from disk.
const fetchLogInterval = time.Minute

// fetches takes the entries that the disk has read back from the log's files.
type fetches struct {
	*raftState
	logger *slog.Logger

	space *space

	nextLog time.Duration // see fetchLogInterval
}

// finish passes the result of a read to the replica, and logs it if it was for a follower.
func (e *fetches) finish(f *replica.Fetch) {
	logger := e.logger
	switch {
	case f.For == e.id: // a failure halts the replica
	case f.First < e.replica.Core().FirstStored(): // the follower has ceased to need the entries
	case f.Err != nil:
		logger.WarnContext(cause.EntriesUnreadable.Context(),
			"cannot read the entries that a follower needs; it gets a snapshot instead", "peer", f.For,
			"index", f.First, "error", f.Err)
		e.space.reclaim(e.seen.Applied) // a restart would fail on the file, even if it is compacted
	case len(f.Entries) == 0:
		logger.WarnContext(cause.EntriesDropped.Context(), "a follower lags by more than the log that is kept on disk, and "+
			"gets a snapshot; if this repeats, free disk space or reduce the write rate", "peer", f.For, "index", f.First)
	case e.now >= e.nextLog:
		e.nextLog = e.now + fetchLogInterval
		logger.Info("a follower catches up from the log's files", "peer", f.For, "index", f.First)
	}
	e.replica.Fetched(f)
}
