package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backupfile"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// Backup writes a snapshot of the state to w, in the format that [Restore] reads, and returns the index of its last
// entry. The backup includes every write that was acknowledged before the call. Any replica can make one.
//
// If ctx is done before the first byte is written, Backup returns its error, even if the disk hangs. After that,
// canceling ctx has no effect. If w is so slow that a newer snapshot replaces this one, and the disk lacks the space to keep
// both beside the next, Backup fails.
func (s *Server) Backup(ctx context.Context, w io.Writer) (core.Index, error) {
	if err := s.Barrier(ctx); err != nil {
		return 0, err
	}
	for {
		at, err := s.awaitSnapshot(ctx, true)
		if err != nil {
			return 0, err
		}

		var from *snapshotReader
		open := func() (err error) {
			from, err = s.openSnapshot(&at)
			return err
		}
		err = awaitRead(ctx, s.opening, open, func() { _ = from.Close() })
		if errors.Is(err, replica.ErrNoSnapshot) && ctx.Err() == nil { // a newer snapshot has replaced this one
			continue
		}
		if err != nil {
			return at.Index, err
		}
		return at.Index, s.writeBackup(w, &at, from)
	}
}

// backupOpensMax bounds the backups that are opening a snapshot. It is more than one, so that a file which hangs does not
// hold up the backups of later snapshots.
const backupOpensMax = 64

// snapshotReader reads the data of a snapshot.
type snapshotReader struct {
	*bufio.Reader
	io.Closer
}

// openSnapshot opens a snapshot and reads its beginning, so that a disk which hangs or fails does so before a backup
// has begun.
func (s *Server) openSnapshot(at *core.Snapshot) (*snapshotReader, error) {
	file, err := s.storage.OpenSnapshot(at)
	if err != nil {
		return nil, err
	}

	file = s.readers.track(at.Index, file)
	from := &snapshotReader{bufio.NewReader(file), file}
	if _, err := from.Peek(1); err != nil && err != io.EOF {
		_ = file.Close()
		return nil, err
	}
	return from, nil
}

// writeBackup writes the snapshot at as a backup, and closes from.
func (s *Server) writeBackup(w io.Writer, at *core.Snapshot, from *snapshotReader) error {
	defer from.Close()
	return backupfile.Write(w, s.config.Cluster, s.config.Tick, at, from)
}

// Restore creates a data directory from a backup, for the first replica of a new cluster. That replica is the only
// member; add others with [Server.Change]. Restore returns the index of the backup's last entry.
//
// dir must be empty or not exist. cluster must differ from the ID of the cluster that made the backup, because replicas
// of that cluster may still be running. At the first [Start], the log continues at a much higher index, so that no
// index that clients may have seen is reused; see [replica.Forker].
//
// Restore a backup for one replica only: each restored directory is a cluster of its own. To catch that mistake, the
// first Start is refused if Config.Founding has a lower ID than the replica's.
func Restore(dir string, cluster core.ClusterID, first core.Member, backup io.Reader) (core.Index, error) {
	in := bufio.NewReaderSize(backup, 1<<16)
	head, err := backupfile.ReadHead(in)
	switch {
	case err != nil:
		return 0, err
	case head.Cluster == cluster:
		return 0, errors.New("server: the backup is from a cluster of this name; " +
			"give the new one another name, so that replicas of the two never mix")
	}
	err = datadir.Restore(dir, cluster, first, &datadir.Source{Last: core.EntryID{Term: head.Term, Index: head.Index},
		Digest: head.Digest, Time: head.Time, Tick: head.Tick, Data: in, Check: head.Verify})
	if err != nil {
		return 0, err
	}
	return head.Index, nil
}

// Import is like [Restore] for a snapshot that another system made: snapshot yields the bytes that the state machine's
// Restore method reads. last is the last entry that the snapshot covers, and logTime the log time, in ticks, from which
// the new cluster continues. The caller must verify the bytes; an error from snapshot leaves dir empty.
func Import(dir string, cluster core.ClusterID, first core.Member, last core.EntryID, logTime uint64, snapshot io.Reader) error {
	if last.Index == 0 || last.Term == 0 || max(uint64(last.Index), uint64(last.Term), logTime) > importedMax {
		return fmt.Errorf("server: cannot import a snapshot of entry %v at log time %d: index and term must be at "+
			"least 1, and no number may exceed 2^55", last, logTime)
	}
	return datadir.Restore(dir, cluster, first, &datadir.Source{Last: last, Time: logTime, Data: snapshot})
}

// importedMax keeps the index, the term and the log time from overflowing later.
const importedMax = 1 << 55

// BackupInfo describes a backup.
type BackupInfo struct {
	// Cluster is the cluster that made the backup.
	Cluster core.ClusterID
	// Last is the last entry that the backup includes.
	Last core.EntryID
	// Bytes is the size of the state machine's snapshot.
	Bytes uint64
}

// CheckBackup reads a whole backup, and returns an error if [Restore] would refuse it as damaged, incomplete or too
// new. It writes nothing, and does not interpret the state machine's snapshot.
func CheckBackup(backup io.Reader) (BackupInfo, error) {
	in := bufio.NewReaderSize(backup, 1<<16)
	head, err := backupfile.ReadHead(in)
	if err != nil {
		return BackupInfo{}, err
	}
	var sum replica.Checksum
	if _, err := io.Copy(&sum, in); err != nil {
		return BackupInfo{}, err
	}
	if err := head.Verify(sum.Size(), sum.Sum64()); err != nil {
		return BackupInfo{}, err
	}
	return BackupInfo{Cluster: head.Cluster, Last: core.EntryID{Term: head.Term, Index: head.Index}, Bytes: head.Size}, nil
}

// backupsName is the directory of the snapshots that Config.RetainSnapshots keeps.
const backupsName = "backups"

// offerSnapshot has a new snapshot retained. It replaces an older one that is still waiting.
func (s *Server) offerSnapshot(at core.Snapshot) {
	if s.tuning.Load().RetainSnapshots == 0 || (at.IsMarker() && !s.markers) { // a marker from an earlier start
		return
	}
	select {
	case <-s.retained:
	default:
	}
	s.retained <- at // only the loop sends
	s.retaining.Do(func() { s.running.Go(s.retainSnapshots) })
}

// noteRetention has the surplus backups removed at startup, and when their number is changed. That must not wait for the
// next snapshot, which may need their space.
func (l *loop) noteRetention(keep int) {
	if keep == l.backups {
		return
	}
	l.backups = keep

	s := l.s
	select {
	case s.prune <- struct{}{}:
	default:
	}
	s.retaining.Do(func() { s.running.Go(s.retainSnapshots) })
}

// retainSnapshots copies new snapshots to backup files until the server is closed.
func (s *Server) retainSnapshots() {
	backups := backupfile.Dir{Path: filepath.Join(s.config.snapshotDir(), backupsName), Cluster: s.config.Cluster,
		CheckPath: s.dir.CheckPaths}
	for {
		select {
		case <-s.context.Done():
			return
		case <-s.prune:
			if keep := s.Tuning().RetainSnapshots; keep > 0 {
				if err := backups.Prune(keep); err != nil {
					s.logger.Error("cannot remove old backup files", "error", err)
				}
			}
		case at := <-s.retained:
			var err error
			if at.IsMarker() { // Tune has turned retention on; the snapshot with data is offered in its turn
				_, err = s.awaitSnapshot(s.context, true)
			} else if keep := s.Tuning().RetainSnapshots; keep > 0 { // otherwise the existing files stay
				err = backups.Retain(at.Index, keep, func(w io.Writer) error {
					from, err := s.openSnapshot(&at)
					if err != nil {
						return err
					}
					return s.writeBackup(w, &at, from)
				})
			}
			if err != nil && !errors.Is(err, replica.ErrNoSnapshot) && !isClosed(s.closed) {
				s.logger.Error("cannot retain a snapshot as a backup file", "index", at.Index, "error", err)
			}
		}
	}
}
