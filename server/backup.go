package server

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// A backup is one line of JSON (backupHead), followed by the state machine's snapshot.

// Format 2 adds the tick.
const backupFormat = 2

type backupHead struct {
	Backup   int            `json:"seaworthy_backup"` // the format version
	Cluster  core.ClusterID `json:"cluster"`
	Term     core.Term      `json:"term"`
	Index    core.Index     `json:"index"`
	Digest   uint64         `json:"digest"`
	Time     uint64         `json:"time"` // log time, in ticks
	Tick     time.Duration  `json:"tick_ns,omitempty"`
	Size     uint64         `json:"size"`
	Checksum uint64         `json:"checksum"`
	Check    uint64         `json:"check"` // checksum of the other fields
}

// line encodes the header with its checksum.
func (h backupHead) line() ([]byte, error) {
	h.Check = 0
	text, err := json.Marshal(h)
	if err == nil {
		h.Check = digest.Finish(digest.Bytes(uint64(h.Backup), text))
		text, err = json.Marshal(h)
	}
	return append(text, '\n'), err
}

// check verifies the size and the checksum of the snapshot that follows the header.
func (h backupHead) check(size, checksum uint64) error {
	if size != h.Size || checksum != h.Checksum {
		return errors.New("server: the backup is damaged, or not complete")
	}
	return nil
}

// readBackupHead reads and verifies the header.
func readBackupHead(in *bufio.Reader) (head backupHead, err error) {
	line, err := in.ReadSlice('\n')
	if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
		return head, err
	}
	if err != nil || json.Unmarshal(line, &head) != nil || head.Backup == 0 || head.Index == 0 {
		return head, errors.New("server: not a backup file: missing header")
	}
	right, err := head.line()
	switch {
	case err != nil:
		return head, err
	case head.Backup > backupFormat:
		return head, fmt.Errorf("server: the backup was written by a newer version (format %d): restore it with that version", head.Backup)
	case !bytes.Equal(line, right):
		return head, errors.New("server: the backup is damaged: header checksum mismatch")
	}
	return head, nil
}

// Backup writes a snapshot of the state to w, in the format that [Restore] reads, and returns the index of its last
// entry. The backup includes every write that was acknowledged before the call. Any replica can make one. Once the
// first byte is written, canceling ctx has no effect.
func (s *Server) Backup(ctx context.Context, w io.Writer) (core.Index, error) {
	if err := s.Barrier(ctx); err != nil {
		return 0, err
	}
	for {
		at, err := s.awaitSnapshot(ctx, true)
		if err != nil {
			return 0, err
		}
		// A newer snapshot may have replaced this one, in which case nothing has been written yet.
		if err := s.writeBackup(w, &at); !errors.Is(err, replica.ErrNoSnapshot) || ctx.Err() != nil {
			return at.Index, err
		}
	}
}

func (s *Server) writeBackup(w io.Writer, at *core.Snapshot) error {
	from, err := s.storage.OpenSnapshot(at)
	if err != nil {
		return err
	}
	defer from.Close()
	head, err := backupHead{Backup: backupFormat, Cluster: s.config.Cluster, Term: at.Term, Index: at.Index, Digest: at.Digest,
		Time: at.Time, Tick: s.config.Tick, Size: at.Size, Checksum: at.Checksum}.line()
	if err != nil {
		return err
	}
	if _, err = w.Write(head); err == nil {
		_, err = io.Copy(w, from)
	}
	return err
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
	head, err := readBackupHead(in)
	switch {
	case err != nil:
		return 0, err
	case head.Cluster == cluster:
		return 0, errors.New("server: the backup is from a cluster of this name; " +
			"give the new one another name, so that replicas of the two never mix")
	}
	err = datadir.Restore(dir, cluster, first, &datadir.Source{Last: core.EntryID{Term: head.Term, Index: head.Index},
		Digest: head.Digest, Time: head.Time, Tick: head.Tick, Data: in, Check: head.check})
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
