// Package logtail is the seam between a write-ahead log and a journal that several logs share. A log that is given a
// [Dir] offers the changes that it has buffered to the journal, instead of writing and syncing them itself.
package logtail

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Life is wal.Life, the ID of a log's directory.
type Life = [16]byte

// A Tail is the frame that a log would write next. All of the log's earlier frames are durable, and its next frame, once
// written, begins with the same records. So a tail counts only while the log ends at Frame.
type Tail struct {
	Life    Life
	Boot    core.Boot
	Frame   uint64 // the number of the log's last frame
	Check   uint64 // identifies that frame, the boot, and the term and vote
	Commit  core.Index
	Last    core.EntryID // the end of the log after Records
	Records []byte
}

// Journal is what one log needs of a journal.
type Journal interface {
	// Recover returns the journal's ID, which is not zero, and its latest tail of a log, or nil. A journal that has lost
	// anything has a new ID. An error ends the log's recovery before it has changed anything.
	Recover(Life) (id uint64, t *Tail, err error)
	// Store makes a copy of t durable, or returns false. The log then syncs itself.
	Store(t *Tail) bool
	// Release reports that a log no longer needs its tail.
	Release(Life)
	// ShareBytes returns the most disk space that the log should allocate in advance. Any goroutine may call it.
	ShareBytes() int64
}

// Dir is the directory of a log that uses a journal.
type Dir struct {
	vfs.Dir
	Journal Journal
}

// ErrJournaled is the error of a log that depends on a journal and is opened without it.
var ErrJournaled = errors.New("wal: this log belongs to a host of several groups and was not closed, so its latest " +
	"entries may be only in the host's journal; " + Advice)

// Advice is the remedy for ErrJournaled.
const Advice = "start the group on its host and stop it cleanly"

// A Probe is a Journal that ends the recovery of a log with ErrProbed as soon as that has read its ID, and before it has
// changed anything.
type Probe struct {
	Journal
	Life Life
}

// ErrProbed means that a Probe has received the log's ID.
var ErrProbed = errors.New("probed")

// Recover implements Journal.
func (p *Probe) Recover(life Life) (uint64, *Tail, error) {
	p.Life = life
	return 0, nil, ErrProbed
}
