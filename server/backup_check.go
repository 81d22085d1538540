package server

import (
	"bufio"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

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
	head, err := readBackupHead(in)
	if err != nil {
		return BackupInfo{}, err
	}
	var sum replica.Checksum
	if _, err := io.Copy(&sum, in); err != nil {
		return BackupInfo{}, err
	}
	if err := head.check(sum.Size(), sum.Sum64()); err != nil {
		return BackupInfo{}, err
	}
	return BackupInfo{Cluster: head.Cluster, Last: core.EntryID{Term: head.Term, Index: head.Index}, Bytes: head.Size}, nil
}
