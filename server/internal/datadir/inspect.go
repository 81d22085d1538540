package datadir

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Contents is server.Contents.
type Contents struct {
	Snapshot      io.Reader
	SnapshotIndex core.Index
	Entries       []core.Entry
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
		log := wal.New(files, wal.Options{SegmentBytes: system.At(d.path).SegmentBytes()})
		defer log.Close()
		opened, err := log.Open()
		if err != nil {
			return RefuseDamaged(err)
		}

		st := &opened.State
		c := Contents{
			SnapshotIndex: st.Snapshot.Index,
			Entries:       slices.DeleteFunc(st.Entries, func(e core.Entry) bool { return e.Index <= st.Snapshot.Index }),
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
		c.Snapshot = snapshot
		return errors.Join(f(c), snapshot.Close())
	})
}
