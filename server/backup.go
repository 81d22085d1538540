package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/session/once"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backupfile"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// Backup writes a snapshot of the state to w, in the format that [Restore] reads, and returns the index of its last
// entry. The backup includes every write that was acknowledged before the call. Any replica can make one, even
// one in doubt, unless its state differs from the majority's; see [Divergence].
//
// If ctx is done before the first byte is written, Backup returns its error, even if the disk hangs. After that,
// canceling ctx has no effect. If w is so slow that a newer snapshot replaces this one, and the disk lacks the space to keep
// both beside the next, Backup fails.
func (s *Server) Backup(ctx context.Context, w io.Writer) (core.Index, error) {
	if err := s.caller.catchUp(ctx); err != nil {
		return 0, err
	}
	return s.backups.write(ctx, w)
}

// Restore creates a data directory from a backup, for the first replica of a new cluster. That replica is the only
// member; add others with [Server.AddVoter]. Restore returns the index of the backup's last entry.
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
			"give the new one another name (in Go, another Config.Cluster), so that replicas of the two never mix")
	}
	err = datadir.Restore(dir, cluster, first, &datadir.Source{Last: core.EntryID{Term: head.Term, Index: head.Index},
		Digest: head.Digest, Time: head.Time, Tick: head.Tick, Sessions: head.Sessions, Data: in, Check: head.Verify})
	if err != nil {
		return 0, err
	}
	return head.Index, nil
}

// Import is like [Restore] for a snapshot that another system made: snapshot yields the bytes that the state machine's
// Restore method reads. last is the last entry that the snapshot covers, and logTime the log time, in ticks, from which
// the new cluster continues. The caller must verify the bytes; an error from snapshot leaves dir empty.
//
// The new cluster may have either value of Config.Sessions, and Import drops the sessions that a snapshot has. So a cluster adopts
// sessions, or gives them up, by importing the end of its own backup; see [BackupInfo].
func Import(dir string, cluster core.ClusterID, first core.Member, last core.EntryID, logTime uint64, snapshot io.Reader) error {
	if last.Index == 0 || last.Term == 0 || max(uint64(last.Index), uint64(last.Term), logTime) > importedMax {
		return fmt.Errorf("server: cannot import a snapshot of entry %v at log time %d: index and term must be at "+
			"least 1, and no number may exceed 2^55", last, logTime)
	}

	// Without Config.Sessions, the state machine would take the sessions for the beginning of its state.
	_, state, err := once.Split(snapshot)
	if err != nil {
		return fmt.Errorf("server: cannot import the snapshot: %w", err)
	}
	return datadir.Restore(dir, cluster, first, &datadir.Source{Last: last, Time: logTime, Data: state})
}

// importedMax keeps the index, the term and the log time from overflowing later.
const importedMax = 1 << 55

// BackupInfo describes a backup.
type BackupInfo struct {
	// Cluster is the cluster that made the backup.
	Cluster core.ClusterID
	// Last is the last entry that the backup includes.
	Last core.EntryID
	// Time is the log time of that entry, in ticks.
	Time uint64
	// Bytes is the size of the snapshot with which the backup ends: the sessions, if the cluster has them, and the state machine's bytes.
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
	return BackupInfo{Cluster: head.Cluster, Last: core.EntryID{Term: head.Term, Index: head.Index}, Time: head.Time,
		Bytes: head.Size}, nil
}
