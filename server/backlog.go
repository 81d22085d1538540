package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A leader keeps compacted entries on disk while a follower catches up. The follower falls behind by what is written while
// a snapshot is saved, sent and restored. If each of those is faster than the writes, that is less than three snapshots,
// plus less than one that was written before.
const backlogSnapshots = 4

// backlogBytes returns the disk space for those entries. They never take what the log and the next snapshot need.
func (l *loop) backlogBytes() uint64 {
	usual := min(l.s.seat.LogOnDisk(l.s.tuning.Load().SnapshotBytes), sizeMax)
	var snapshot uint64
	if !l.s.markers {
		snapshot = l.retention.stateBytes
	}

	if l.s.shortages.Any() || l.s.seat.DiskIsShort() || l.s.disk.room.lacks(snapshot, 2*usual) {
		return 0
	}
	return backlogSnapshots * max(l.retention.stateBytes, usual)
}

// fetchLogInterval is the least time between two messages about followers that get entries from disk.
const fetchLogInterval = time.Minute

// reportFetch logs the result of a read for a follower.
func (d *disk) reportFetch(f *replica.Fetch) {
	logger := d.s.logger
	switch {
	case f.For == d.s.config.ID: // a failure halts the replica
	case f.Err != nil:
		logger.WarnContext(cause.EntriesUnreadable.Context(),
			"cannot read the entries that a follower needs; it gets a snapshot instead", "peer", f.For,
			"index", f.First, "error", f.Err)
	case len(f.Entries) == 0:
		logger.Warn("a follower lags by more than the log that is kept on disk, and gets a snapshot; if this repeats, "+
			"free disk space or reduce the write rate", "peer", f.For, "index", f.First)
	case time.Since(d.fetchLogged) >= fetchLogInterval:
		d.fetchLogged = time.Now()
		logger.Info("a follower catches up from the log's files", "peer", f.For, "index", f.First)
	}
}
