package datadir

import (
	"errors"
	"io"
	"iter"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Contents is like server.Contents.
type Contents struct {
	Snapshot      io.Reader
	SnapshotIndex core.Index
	Entries       iter.Seq2[core.Entry, error]
	Commit        core.Index
	Incomplete    bool
	Tick          time.Duration
}

// Inspect implements server.Offline.Inspect.
func Inspect(at Paths, f func(Contents) error) error {
	return offline(at, useInspect, func(d *Dir) error {
		// Opening a log writes to it, so the writes go to memory.
		files, err := vfs.NewOverlay(d.files)
		if err != nil {
			return err
		}
		log := wal.New(files, d.offlineOptions())
		defer log.Close()
		opened, err := openStorage(log)
		if err != nil {
			return RefuseDamaged(err)
		}

		st := &opened.state
		c := Contents{
			SnapshotIndex: st.Snapshot.Index,
			Entries:       opened.entries(0),
			Commit:        max(st.HardState.Commit, st.Snapshot.Index),
			Incomplete:    st.HardState.Missing != core.EntryID{},
			Tick:          d.identity.Tick,
		}
		if st.Snapshot.Index == 0 || st.Snapshot.IsMarker() {
			return f(c)
		}

		snapshot, err := log.OpenSnapshot(&st.Snapshot)
		if err != nil {
			return err
		}
		err = sticky.Read(snapshot, func(r io.Reader) error {
			c.Snapshot = r
			return f(c)
		})
		return errors.Join(err, snapshot.Close())
	})
}
