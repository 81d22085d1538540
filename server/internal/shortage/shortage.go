// Package shortage lets a replica that runs out of disk space or file descriptors wait, and continue once they are
// available.
package shortage

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Kind is something that the replica cannot do for lack of a resource.
type Kind uint8

const (
	Log Kind = iota
	overwrite
	descriptors
	Save
	Receive
	// Segment means that the log still takes writes, but only until its current segment is full.
	Segment
	kinds
)

var texts = [kinds]struct{ begins, ends string }{
	Log:       {"the disk is full; writes wait until space is freed", "the disk has free space again"},
	overwrite: {"the disk is full; writes wait until space is freed", "the disk has free space again"},
	descriptors: {"too many open files; the log waits for a file descriptor. Raise the limit, or allow fewer connections",
		"file descriptors are available again"},
	Save: {"the disk is too full to save a snapshot; free some space, or delete data", "snapshots are being saved again"},
	Receive: {"the disk is too full for the leader's snapshot; this replica catches up once space is freed",
		"the leader's snapshot is no longer waiting for space"},
	Segment: {"the disk is too full for the log's next segment; free some space before writes have to wait",
		"the log's next segment fits again"},
}

func (k Kind) cause() cause.Cause {
	if k == descriptors {
		return cause.NoDescriptors
	}
	return cause.DiskFull
}

// Tracker tracks the current shortages, and logs when each begins and ends.
type Tracker struct {
	Logger *slog.Logger
	active [kinds]atomic.Bool
}

// Set records whether a shortage lasts.
func (s *Tracker) Set(kind Kind, active bool) {
	switch {
	case s.active[kind].Load() == active || s.active[kind].Swap(active) == active:
	case active:
		s.Logger.ErrorContext(kind.cause().Context(), texts[kind].begins)
	case kind == Receive:
		s.Logger.InfoContext(cause.SnapshotUnneeded.Context(), texts[kind].ends)
	default:
		s.Logger.Info(texts[kind].ends)
	}
}

// endWait ends the shortage that a call has waited for. Only its success shows that the resource is available again.
func (s *Tracker) endWait(kind Kind, err error) {
	if err != nil {
		s.active[kind].Store(false)
		return
	}
	s.Set(kind, false)
}

// Any reports whether there is a shortage.
func (s *Tracker) Any() bool {
	for i := range s.active {
		if s.active[i].Load() {
			return true
		}
	}
	return false
}

// BlocksLog reports whether there is a shortage that writes to the log may have to wait for.
func (s *Tracker) BlocksLog() bool {
	return s.active[Log].Load() || s.active[overwrite].Load() || s.active[descriptors].Load()
}

// Retry returns the pause that follows the given one, or zero, between attempts during a shortage.
func Retry(previous time.Duration) time.Duration {
	return min(max(2*previous, 100*time.Millisecond), time.Second)
}

// Dir is the log's directory. It retries the calls whose failure the log could not survive: opening a file
// without a free descriptor, and overwriting allocated space, which can fail on a copy-on-write file system.
type Dir struct {
	vfs.Dir
	Shortages *Tracker
	Started   atomic.Bool     // during startup, errors are returned
	Closed    <-chan struct{} // ends all waiting, and all use of snapshots
	ErrClosed error           // what snapshot files return then

	begun, ended atomic.Uint64
}

// SnapshotCalls returns how many calls on snapshot files have begun and ended, which reveals a disk that hangs.
func (d *Dir) SnapshotCalls() (begun, ended uint64) { return d.begun.Load(), d.ended.Load() }

// beginCall counts a call on a snapshot file. The caller passes the result to endCall.
func (d *Dir) beginCall() *atomic.Uint64 {
	d.begun.Add(1)
	return &d.ended
}

func endCall(ended *atomic.Uint64) { ended.Add(1) }

// Retry repeats op while it fails for lack of a descriptor or of disk space. It is for other files that the log waits for.
func (d *Dir) Retry(op func() error) error { return d.retry(true, op) }

// retry repeats op while it fails for lack of a descriptor or, if space is set, of disk space.
func (d *Dir) retry(space bool, op func() error) (err error) {
	for pause := Retry(0); ; pause = Retry(pause) {
		err = op()
		kind := overwrite
		if system.OutOfDescriptors(err) {
			kind = descriptors
		} else if !space || !errors.Is(err, vfs.ErrFull) {
			return err
		}
		if !d.Started.Load() {
			return err
		}
		if !d.Shortages.active[kind].Load() {
			d.Shortages.Set(kind, true)
			defer func() { d.Shortages.endWait(kind, err) }()
		}
		select {
		case <-d.Closed:
			return err
		case <-time.After(pause):
		}
	}
}

func (d *Dir) open(name string, open func(string) (vfs.File, error)) (f vfs.File, err error) {
	snapshot := strings.HasPrefix(name, "snapshot-")
	err = d.retry(false, func() (err error) {
		if snapshot {
			defer endCall(d.beginCall())
		}
		f, err = open(name)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case snapshot:
		return &snapshotFile{f, d}, nil
	}
	return &patientFile{f, d}, nil
}

func (d *Dir) Create(name string) (vfs.File, error) { return d.open(name, d.Dir.Create) }
func (d *Dir) Open(name string) (vfs.File, error)   { return d.open(name, d.Dir.Open) }

func (d *Dir) Rename(from, to string) error {
	return d.retry(true, func() error { return d.Dir.Rename(from, to) })
}

func (d *Dir) Remove(name string) error {
	return d.retry(true, func() error { return d.Dir.Remove(name) })
}

func (d *Dir) Names() (names []string, err error) {
	err = d.retry(false, func() (err error) {
		names, err = d.Dir.Names()
		return err
	})
	return names, err
}

func (d *Dir) isClosed() bool {
	select {
	case <-d.Closed:
		return true
	default:
		return false
	}
}

// patientFile is a segment or a state file. A failed fsync is never retried; see vfs.File.
type patientFile struct {
	vfs.File
	dir *Dir
}

func (f *patientFile) WriteAt(p []byte, off int64) (n int, err error) {
	n, err = f.File.WriteAt(p, off)
	if err == nil || f.extends(off+int64(len(p))) { // the log survives a failed preallocation
		return n, err
	}

	first := true
	err = f.dir.retry(true, func() error {
		if !first {
			n, err = f.File.WriteAt(p, off)
		}
		first = false
		return err
	})
	return n, err
}

func (f *patientFile) extends(end int64) bool {
	size, err := f.Size()
	return err == nil && end > size
}

// snapshotFile fails once the server is closed, which interrupts a long save or restore.
type snapshotFile struct {
	vfs.File
	dir *Dir
}

func (f *snapshotFile) ReadAt(p []byte, off int64) (int, error) {
	if f.dir.isClosed() {
		return 0, f.dir.ErrClosed
	}
	defer endCall(f.dir.beginCall())
	return f.File.ReadAt(p, off)
}

func (f *snapshotFile) WriteAt(p []byte, off int64) (int, error) {
	if f.dir.isClosed() {
		return 0, f.dir.ErrClosed
	}
	defer endCall(f.dir.beginCall())
	return f.File.WriteAt(p, off)
}

func (f *snapshotFile) Sync() error {
	defer endCall(f.dir.beginCall())
	return f.File.Sync()
}
