package server

import (
	"io"
	"iter"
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
	// Entries follow the snapshot. Those up to Commit are committed, and later ones may be. Scan leaves them out; see All.
	Entries []core.Entry
	Commit  core.Index
	// Incomplete is set if the log has lost entries through corruption, which the replica would get from a leader.
	Incomplete bool
	// Tick is the unit of log time, or zero if the directory does not record it.
	Tick time.Duration

	stored iter.Seq2[core.Entry, error] // or nil
}

// All yields the entries that follow the snapshot. After [Offline.Scan] it reads them from the log, and may end with an error.
func (c Contents) All() iter.Seq2[core.Entry, error] {
	if c.stored != nil {
		return c.stored
	}
	return func(yield func(core.Entry, error) bool) {
		for _, e := range c.Entries {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// Scan calls f with the replica's snapshot and log, which are valid until f returns, and returns f's error. It holds only a
// few megabytes of the log in memory: f reads the entries with [Contents.All]. Scan changes no file. It fails while the
// replica runs, and does not support Config.Storage. For a directory that holds no replica, the error matches
// fs.ErrNotExist.
func (o Offline) Scan(f func(Contents) error) error {
	return datadir.Inspect(datadir.Paths(o), func(c datadir.Contents) error {
		return f(Contents{
			Snapshot:      c.Snapshot,
			SnapshotIndex: c.SnapshotIndex,
			Commit:        c.Commit,
			Incomplete:    c.Incomplete,
			Tick:          c.Tick,
			stored:        c.Entries,
		})
	})
}

// Inspect is like [Offline.Scan], but loads the whole log into Contents.Entries. The log can be as large as the state.
func (o Offline) Inspect(f func(Contents) error) error {
	return o.Scan(func(c Contents) error {
		for e, err := range c.stored {
			if err != nil {
				return err
			}
			c.Entries = append(c.Entries, e)
		}
		c.stored = nil
		return f(c)
	})
}
