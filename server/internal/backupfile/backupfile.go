// Package backupfile reads and writes backups. A backup is one line of JSON, its [Head], followed by the state machine's
// snapshot.
package backupfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Format 2 adds the tick. Only a backup with sessions has format 3, so that earlier builds restore all others.
const (
	format         = 2
	formatSessions = 3
)

// Head describes the snapshot that follows it.
type Head struct {
	Backup   int            `json:"seaworthy_backup"` // the format version
	Cluster  core.ClusterID `json:"cluster"`
	Term     core.Term      `json:"term"`
	Index    core.Index     `json:"index"`
	Digest   uint64         `json:"digest"`
	Time     uint64         `json:"time"` // log time, in ticks
	Tick     time.Duration  `json:"tick_ns,omitempty"`
	Sessions bool           `json:"sessions,omitempty"` // server.Config.Sessions
	Size     uint64         `json:"size"`
	Checksum uint64         `json:"checksum"`
	Check    uint64         `json:"check"` // checksum of the other fields
}

// line encodes the header with its checksum.
func (h Head) line() ([]byte, error) {
	h.Check = 0
	text, err := json.Marshal(h)
	if err == nil {
		h.Check = digest.Finish(digest.Bytes(uint64(h.Backup), text))
		text, err = json.Marshal(h)
	}
	return append(text, '\n'), err
}

// Verify checks the size and the checksum of the snapshot that follows the header.
func (h Head) Verify(size, checksum uint64) error {
	if size != h.Size || checksum != h.Checksum {
		return errors.New("server: the backup is damaged, or not complete")
	}
	return nil
}

// ReadHead reads and verifies the header.
func ReadHead(in *bufio.Reader) (head Head, err error) {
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
	case head.Backup > formatSessions:
		return head, fmt.Errorf("server: the backup was written by a newer version (format %d): restore it with that version", head.Backup)
	case !bytes.Equal(line, right):
		return head, errors.New("server: the backup is damaged: header checksum mismatch")
	}
	return head, nil
}

// Write writes a backup of the snapshot at, whose bytes from yields. It fails if a write is short, or if those bytes are
// not the snapshot's.
func Write(w io.Writer, cluster core.ClusterID, tick time.Duration, sessions bool, at *core.Snapshot, from io.Reader) error {
	version := format
	if sessions {
		version = formatSessions
	}
	head, err := Head{Backup: version, Cluster: cluster, Term: at.Term, Index: at.Index, Digest: at.Digest,
		Time: at.Time, Tick: tick, Sessions: sessions, Size: at.Size, Checksum: at.Checksum}.line()
	if err != nil {
		return err
	}

	to := &sticky.Writer{W: w}
	if _, err := to.Write(head); err != nil {
		return err
	}
	var sum replica.Checksum
	if _, err := io.Copy(io.MultiWriter(&sum, to), from); err != nil {
		return err
	}

	// A storage of the application need not check what it reads.
	if sum.Size() != at.Size || sum.Sum64() != at.Checksum {
		return fmt.Errorf("%w: snapshot %v does not match its size or checksum", replica.ErrCorrupt, at.EntryID)
	}
	return nil
}
