package server

import (
	"bufio"
	"bytes"
	"context"
	crand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A backup is a line of JSON, backupHead, and then the bytes of the state machine's snapshot.

const backupFormat = 1

type backupHead struct {
	Backup   int            `json:"seaworthy_backup"` // the format
	Cluster  core.ClusterID `json:"cluster"`
	Term     core.Term      `json:"term"`
	Index    core.Index     `json:"index"`
	Digest   uint64         `json:"digest"`
	Time     uint64         `json:"time"` // ticks, by the log
	Size     uint64         `json:"size"`
	Checksum uint64         `json:"checksum"`
	Check    uint64         `json:"check"` // of the other fields
}

// line returns the head as it stands in a backup, with the right Check.
func (h backupHead) line() ([]byte, error) {
	h.Check = 0
	text, err := json.Marshal(h)
	if err == nil {
		h.Check = digest.Finish(digest.Bytes(backupFormat, text))
		text, err = json.Marshal(h)
	}
	return append(text, '\n'), err
}

// Snapshot saves the state as it is now, and cuts the log. It returns the last entry in the snapshot once that is durable.
func (s *Server) Snapshot(ctx context.Context) (core.Index, error) {
	r, err := s.ask(ctx, request{kind: requestSnapshot})
	return r.Index, err
}

// Backup writes the state to w, with everything that was acknowledged to anyone before, for Restore. It returns the last
// entry in it. Any replica can do so, and ctx does not count any more once the first byte is written.
func (s *Server) Backup(ctx context.Context, w io.Writer) (core.Index, error) {
	if err := s.Barrier(ctx); err != nil {
		return 0, err
	}
	for {
		if _, err := s.Snapshot(ctx); err != nil {
			return 0, err
		}
		at, err := look(ctx, s, func(r *replica.Replica) core.Snapshot { return r.Core().Snapshot() })
		if err != nil {
			return 0, err
		}
		from, err := s.storage.OpenSnapshot(&at)
		if errors.Is(err, replica.ErrNoSnapshot) && ctx.Err() == nil {
			continue // there is a newer one already
		}
		if err != nil {
			return 0, err
		}
		defer from.Close()
		head, err := backupHead{backupFormat, s.config.Cluster, at.Term, at.Index, at.Digest, at.Time, at.Size, at.Checksum, 0}.line()
		if err != nil {
			return 0, err
		}
		if _, err = w.Write(head); err == nil {
			_, err = io.Copy(w, from)
		}
		return at.Index, err
	}
}

// Restore makes a data directory for the first replica of a new cluster, which begins with the state in a backup. Others join
// it: see Server.Change. The directory must be empty, if there is one, and the cluster must not be the one that the backup
// is from: replicas of that one may still be running somewhere. Restore returns the backup's last entry; log indexes
// jump at the first Start, see replica.Forker.
func Restore(dir string, cluster core.ClusterID, first core.Member, backup io.Reader) (core.Index, error) {
	in := bufio.NewReaderSize(backup, 1<<16)
	line, err := in.ReadSlice('\n')
	var head backupHead
	if err != nil || json.Unmarshal(line, &head) != nil || head.Backup == 0 || head.Index == 0 {
		return 0, errors.New("server: this is no backup")
	}
	right, err := head.line()
	switch {
	case err != nil:
		return 0, err
	case head.Backup != backupFormat:
		return 0, fmt.Errorf("server: the backup was written by a newer version (format %d): use that one", head.Backup)
	case !bytes.Equal(line, right):
		return 0, errors.New("server: the first line of the backup is damaged")
	case head.Cluster == cluster:
		return 0, errors.New("server: the backup is from a cluster of this name; give the new one another name, so that replicas of the two never mix")
	}
	// The directory may be one that cannot be renamed, such as a disk of its own, so the log is built in a directory within.
	// It is moved into place after the identity, because it must never be opened without the plan for the fork.
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	part, log := filepath.Join(dir, "restoring"), filepath.Join(dir, logName)
	for _, f := range files {
		if name := f.Name(); name != "lost+found" && (name != "restoring" || !isUnfinishedRestore(part)) {
			return 0, fmt.Errorf("server: a new cluster needs an empty directory, and %s has %s in it", dir, name)
		}
	}
	if err := errors.Join(os.RemoveAll(part), os.Mkdir(part, 0o700)); err != nil {
		return 0, err
	}
	if err := restoreLog(filepath.Join(part, logName), first, &head, in); err != nil {
		return 0, errors.Join(err, os.RemoveAll(part))
	}
	i := &identity{dir: dir, identityFile: identityFile{Cluster: cluster, ID: first.ID,
		Fork: &forkPlan{After: head.Index, Voters: []core.ReplicaID{first.ID}, Restored: true}}}
	if err := i.save(); err != nil {
		return 0, err
	}
	if err := os.Rename(filepath.Join(part, logName), log); err != nil {
		return 0, err
	}
	return head.Index, errors.Join(os.Remove(part), syncDir(dir))
}

// isUnfinishedRestore reports whether part holds nothing but what an interrupted Restore leaves.
func isUnfinishedRestore(part string) bool {
	files, err := os.ReadDir(part)
	return err == nil && (len(files) == 0 ||
		len(files) == 1 && files[0].Name() == logName && files[0].IsDir() && !isForeignLog(filepath.Join(part, logName)))
}

// restoreLog makes the log of a replica that has the state of a backup, and is the only member.
func restoreLog(dir string, first core.Member, head *backupHead, from io.Reader) (err error) {
	files, err := osfs.Open(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	var life wal.Life
	_, _ = crand.Read(life[:]) // never fails
	members := core.Configuration{Voters: []core.ReplicaID{first.ID}, Members: []core.Member{first}}
	log := wal.New(files, wal.Options{New: true, Life: life, Founding: members})
	if _, err := log.Open(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	at := core.EntryID{Term: head.Term, Index: head.Index}
	s := core.Snapshot{EntryID: at, Digest: head.Digest, Time: head.Time, Configuration: members}
	if err := log.SaveSnapshot(&s, stream{from}); err != nil {
		return err
	}
	if s.Size != head.Size || s.Checksum != head.Checksum {
		return errors.New("server: the backup is damaged, or not complete")
	}
	err = log.Append(&replica.Write{Seq: 1, PublishSet: true, Publish: s, Reset: true, ResetTo: s, Mark: core.LogMark{Term: at.Term, Index: at.Index},
		HardStateSet: true, HardState: core.HardState{Term: at.Term, Commit: at.Index}})
	if err != nil {
		return err
	}
	return log.Sync(1)
}

// stream is an io.WriterTo.
type stream struct{ io.Reader }

// WriteTo implements io.WriterTo.
func (s stream) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, s.Reader) }
