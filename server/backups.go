package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backupfile"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// backups writes snapshots as backups: for the callers of Server.Backup, and into the files that Config.RetainSnapshots
// keeps. Any goroutine may call write. Only the loop calls offerSnapshot and noteRetention.
type backups struct {
	cluster  core.ClusterID
	tick     time.Duration
	sessions bool
	path     string // of the retained files
	markers  bool   // most snapshots have no data; see replica.Persistent
	logger   *slog.Logger
	dir      *datadir.Dir
	storage  datadir.Storage

	lifetime    *lifetime
	tuning      *tuner
	readers     *snapshotReaders
	snapshotter *snapshotter

	opening   chan struct{}      // a semaphore; see awaitRead
	keep      int                // the value of Config.RetainSnapshots that the loop has last seen
	retaining sync.Once          // starts retainSnapshots
	prune     chan struct{}      // there may be too many backup files; capacity 1
	retained  chan core.Snapshot // the latest snapshot that is not yet a backup file; capacity 1
}

// backupsName is the directory of the snapshots that Config.RetainSnapshots keeps.
const backupsName = "backups"

// backupOpensMax bounds the backups that are opening a snapshot. It is more than one, so that a file which hangs does not
// hold up the backups of later snapshots.
const backupOpensMax = 64

func (b *backups) init() {
	b.opening = make(chan struct{}, backupOpensMax)
	b.prune = make(chan struct{}, 1)
	b.retained = make(chan core.Snapshot, 1)
}

// write writes a backup of everything that this replica has applied, and returns the index of its last entry.
func (b *backups) write(ctx context.Context, w io.Writer) (core.Index, error) {
	for {
		at, err := b.snapshotter.awaitSnapshot(ctx, true)
		if err != nil {
			return 0, err
		}

		var from *snapshotReader
		open := func() (err error) {
			from, err = b.openSnapshot(&at)
			return err
		}
		err = awaitRead(ctx, b.opening, open, func() { _ = from.Close() })
		if errors.Is(err, replica.ErrNoSnapshot) && ctx.Err() == nil { // a newer snapshot has replaced this one
			continue
		}
		if err != nil {
			return at.Index, err
		}
		return at.Index, b.writeBackup(w, &at, from)
	}
}

// snapshotReader reads the data of a snapshot.
type snapshotReader struct {
	*bufio.Reader
	io.Closer
}

// openSnapshot opens a snapshot and reads its beginning, so that a disk which hangs or fails does so before a backup
// has begun.
func (b *backups) openSnapshot(at *core.Snapshot) (*snapshotReader, error) {
	file, err := b.storage.OpenSnapshot(at)
	if err != nil {
		return nil, err
	}

	file = b.readers.track(at.Index, file)
	from := &snapshotReader{bufio.NewReader(file), file}
	if _, err := from.Peek(1); err != nil && err != io.EOF {
		_ = file.Close()
		return nil, err
	}
	return from, nil
}

// writeBackup writes the snapshot at as a backup, and closes from.
func (b *backups) writeBackup(w io.Writer, at *core.Snapshot, from *snapshotReader) error {
	defer from.Close()
	return backupfile.Write(w, b.cluster, b.tick, b.sessions, at, from)
}

// offerSnapshot has a new snapshot retained. It replaces an older one that is still waiting.
func (b *backups) offerSnapshot(at core.Snapshot) {
	if b.tuning.load().RetainSnapshots == 0 || (at.IsMarker() && !b.markers) { // a marker from an earlier start
		return
	}
	select {
	case <-b.retained:
	default:
	}
	b.retained <- at // only the loop sends
	b.retaining.Do(func() { b.lifetime.running.Go(b.retainSnapshots) })
}

// noteRetention has the surplus backups removed at startup, and when their number is changed. That must not wait for the
// next snapshot, which may need their space.
func (b *backups) noteRetention() {
	keep := b.tuning.load().RetainSnapshots
	if keep == b.keep {
		return
	}
	b.keep = keep

	select {
	case b.prune <- struct{}{}:
	default:
	}
	b.retaining.Do(func() { b.lifetime.running.Go(b.retainSnapshots) })
}

// retainSnapshots copies new snapshots to backup files until the server is closed.
func (b *backups) retainSnapshots() {
	files := backupfile.Dir{Path: b.path, Cluster: b.cluster, CheckPath: b.dir.CheckPaths}
	for {
		select {
		case <-b.lifetime.context.Done():
			return
		case <-b.prune:
			if keep := b.tuning.load().RetainSnapshots; keep > 0 {
				if err := files.Prune(keep); err != nil {
					b.logger.Error("cannot remove old backup files", "error", err)
				}
			}
		case at := <-b.retained:
			var err error
			if at.IsMarker() { // Tune has turned retention on; the snapshot with data is offered in its turn
				_, err = b.snapshotter.awaitSnapshot(b.lifetime.context, true)
			} else if keep := b.tuning.load().RetainSnapshots; keep > 0 { // otherwise the existing files stay
				err = files.Retain(at.Index, keep, func(w io.Writer) error {
					from, err := b.openSnapshot(&at)
					if err != nil {
						return err
					}
					return b.writeBackup(w, &at, from)
				})
			}
			if err != nil && !errors.Is(err, replica.ErrNoSnapshot) && !isClosed(b.lifetime.closed) {
				b.logger.Error("cannot retain a snapshot as a backup file", "index", at.Index, "error", err)
			}
		}
	}
}
