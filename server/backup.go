package server

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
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
	return foundFrom(dir, cluster, first, &head, in)
}

// Import is like [Restore] for a snapshot that another system made: snapshot yields the bytes that the state machine's
// Restore method reads. last is the last entry that the snapshot covers, and logTime the log time, in ticks, from which
// the new cluster continues. The caller must verify the bytes; an error from snapshot leaves dir empty.
func Import(dir string, cluster core.ClusterID, first core.Member, last core.EntryID, logTime uint64, snapshot io.Reader) error {
	if last.Index == 0 || last.Term == 0 || max(uint64(last.Index), uint64(last.Term), logTime) > importedMax {
		return fmt.Errorf("server: cannot import a snapshot of entry %v at log time %d: index and term must be at "+
			"least 1, and no number may exceed 2^55", last, logTime)
	}
	_, err := foundFrom(dir, cluster, first, &backupHead{Term: last.Term, Index: last.Index, Time: logTime}, snapshot)
	return err
}

// importedMax keeps the index, the term and the log time from overflowing later.
const importedMax = 1 << 55

// foundFrom creates the data directory for Restore or Import. In an import, head.Backup is zero.
func foundFrom(dir string, cluster core.ClusterID, first core.Member, head *backupHead, in io.Reader) (core.Index, error) {
	// dir may be a mount point, which cannot be renamed, so the log is built in a subdirectory. The log is moved into
	// place after the identity file is written, because it must never be opened without the fork plan.
	sys := system.At(dir)
	if err := sys.MakeDir(dir); err != nil {
		return 0, err
	}
	files, err := sys.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	part, log := filepath.Join(dir, "restoring"), filepath.Join(dir, logName)
	for _, f := range files {
		if name := f.Name; name != "lost+found" && (name != "restoring" || !isUnfinishedRestore(part)) {
			return 0, fmt.Errorf("server: a new cluster needs an empty directory, and %s has %s in it", dir, name)
		}
	}
	if err := errors.Join(sys.RemoveAll(part), sys.MakeDir(part)); err != nil {
		return 0, err
	}
	if err := restoreLog(filepath.Join(part, logName), first, head, in); err != nil {
		return 0, errors.Join(err, sys.RemoveAll(part))
	}
	i := &identity{dir: dir, identityFile: identityFile{Cluster: cluster, ID: first.ID, Tick: head.Tick,
		Fork: &forkPlan{After: head.Index, Voters: []core.ReplicaID{first.ID}, Restored: true}}}
	if err := i.save(); err != nil {
		return 0, err
	}
	if err := sys.Rename(filepath.Join(part, logName), log); err != nil {
		return 0, err
	}
	return head.Index, errors.Join(sys.RemoveAll(part), sys.SyncDir(dir))
}

// isUnfinishedRestore reports whether part holds nothing but what an interrupted Restore leaves.
func isUnfinishedRestore(part string) bool {
	files, err := system.At(part).ReadDir(part)
	return err == nil && (len(files) == 0 ||
		len(files) == 1 && files[0] == system.Entry{Name: logName, IsDir: true} && !isForeignLog(filepath.Join(part, logName)))
}

// restoreLog creates the log of a single-member cluster whose state is the backup.
func restoreLog(dir string, first core.Member, head *backupHead, from io.Reader) (err error) {
	files, err := system.At(dir).OpenLog(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	members := core.Configuration{Voters: []core.ReplicaID{first.ID}, Members: []core.Member{first}}
	log := wal.New(files, wal.Options{New: true, Life: newLife(), Founding: members, SegmentBytes: system.At(dir).SegmentBytes()})
	if _, err := log.Open(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	at := core.EntryID{Term: head.Term, Index: head.Index}
	s := core.Snapshot{EntryID: at, Digest: head.Digest, Time: head.Time, Configuration: members}
	if err := log.SaveSnapshot(&s, stream{from}); err != nil {
		return err
	}
	if head.Backup != 0 && (s.Size != head.Size || s.Checksum != head.Checksum) {
		return errBackupDamaged
	}
	err = log.Append(&replica.Write{Seq: 1, PublishSet: true, Publish: s, Reset: true, ResetTo: s,
		Mark:         core.LogMark{Term: at.Term, Index: at.Index},
		HardStateSet: true, HardState: core.HardState{Term: at.Term, Commit: at.Index}})
	if err != nil {
		return err
	}
	return log.Sync(1)
}

// stream adapts an io.Reader to io.WriterTo.
type stream struct{ io.Reader }

// WriteTo implements io.WriterTo.
func (s stream) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, s.Reader) }
