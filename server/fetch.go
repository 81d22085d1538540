package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// fetch starts the read that a write carries. It runs on a goroutine of its own, so that old and uncached files do not
// delay the log. The core has at most one fetch in progress for each member.
func (d *disk) fetch(w *replica.Write) error {
	s, f := d.s, w.Fetch
	read := s.storage.PrepareFetch(f)
	f.Deferred = read != nil
	err := s.storage.Append(w)
	if err != nil {
		return err
	}

	f.Deferred = true // the loop reports all results in one way
	s.running.Go(func() {
		if read != nil {
			read()
		}
		s.inbox.fetched(f)
	})
	return nil
}

// fetchLogInterval is the least time between two messages about followers that get entries from disk.
const fetchLogInterval = time.Minute

// finishFetch passes the result of a read to the replica, and logs it if it was for a follower.
func (l *loop) finishFetch(f *replica.Fetch) {
	logger := l.s.logger
	switch {
	case f.For == l.s.config.ID: // a failure halts the replica
	case f.First < l.replica.Core().FirstStored(): // the follower has ceased to need the entries
	case f.Err != nil:
		logger.WarnContext(cause.EntriesUnreadable.Context(),
			"cannot read the entries that a follower needs; it gets a snapshot instead", "peer", f.For,
			"index", f.First, "error", f.Err)
		l.space.policy.Reclaim(l.seen.Applied) // a restart would fail on the file, even if it is compacted
	case len(f.Entries) == 0:
		logger.WarnContext(cause.EntriesDropped.Context(), "a follower lags by more than the log that is kept on disk, and "+
			"gets a snapshot; if this repeats, free disk space or reduce the write rate", "peer", f.For, "index", f.First)
	case l.now >= l.nextFetchLog:
		l.nextFetchLog = l.now + fetchLogInterval
		logger.Info("a follower catches up from the log's files", "peer", f.For, "index", f.First)
	}
	l.replica.Fetched(f)
}
