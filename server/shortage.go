package server

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resources"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A replica that runs out of disk space or file descriptors waits, and continues once they are available.

// shortageKind is something that the replica cannot do for lack of a resource.
type shortageKind uint8

const (
	shortLog shortageKind = iota
	shortOverwrite
	shortDescriptors
	shortSave
	shortReceive
	shortageKinds
)

var shortageTexts = [shortageKinds]struct{ begins, ends string }{
	shortLog:       {"the disk is full; writes wait until space is freed", "the disk has free space again"},
	shortOverwrite: {"the disk is full; writes wait until space is freed", "the disk has free space again"},
	shortDescriptors: {"too many open files; the log waits for a file descriptor. Raise the limit, or allow fewer connections",
		"file descriptors are available again"},
	shortSave: {"the disk is too full to save a snapshot; free some space, or delete data", "snapshots are being saved again"},
	shortReceive: {"the disk is too full for the leader's snapshot; this replica catches up once space is freed",
		"the leader's snapshot is no longer waiting for space"},
}

// shortages tracks the current shortages, and logs when each begins and ends.
type shortages struct {
	logger *slog.Logger
	active [shortageKinds]atomic.Bool
}

func (s *shortages) set(kind shortageKind, active bool) {
	switch {
	case s.active[kind].Load() == active || s.active[kind].Swap(active) == active:
	case active:
		s.logger.Error(shortageTexts[kind].begins)
	default:
		s.logger.Info(shortageTexts[kind].ends)
	}
}

func (s *shortages) any() bool {
	for i := range s.active {
		if s.active[i].Load() {
			return true
		}
	}
	return false
}

// fullRetry is the interval between attempts during a shortage.
const fullRetry = 100 * time.Millisecond

// patientDir is the log's directory. It retries the calls whose failure the log could not survive: opening a file
// without a free descriptor, and overwriting allocated space, which can fail on a copy-on-write file system.
type patientDir struct {
	vfs.Dir
	shortages *shortages
	started   atomic.Bool     // during startup, errors are returned
	closed    <-chan struct{} // ends all waiting, and all use of snapshots
	// snapshotsFull counts the operations on snapshot files that have failed for lack of space.
	snapshotsFull atomic.Uint64
}

// retry repeats op while it fails for lack of a descriptor or, if space is set, of disk space.
func (d *patientDir) retry(space bool, op func() error) error {
	for {
		err, kind := op(), shortOverwrite
		if resources.OutOfDescriptors(err) {
			kind = shortDescriptors
		} else if !space || !errors.Is(err, vfs.ErrFull) {
			return err
		}
		if !d.started.Load() {
			return err
		}
		if !d.shortages.active[kind].Load() {
			d.shortages.set(kind, true)
			defer d.shortages.set(kind, false)
		}
		select {
		case <-d.closed:
			return err
		case <-time.After(fullRetry):
		}
	}
}

func (d *patientDir) open(name string, open func(string) (vfs.File, error)) (f vfs.File, err error) {
	err = d.retry(false, func() (err error) {
		f, err = open(name)
		return err
	})
	switch snapshot := strings.HasPrefix(name, "snapshot-"); {
	case err != nil && snapshot:
		return nil, d.countFull(err)
	case err != nil:
		return nil, err
	case snapshot:
		return &snapshotFile{f, d}, nil
	}
	return &patientFile{f, d}, nil
}

func (d *patientDir) Create(name string) (vfs.File, error) { return d.open(name, d.Dir.Create) }
func (d *patientDir) Open(name string) (vfs.File, error)   { return d.open(name, d.Dir.Open) }

func (d *patientDir) Rename(from, to string) error {
	return d.retry(true, func() error { return d.Dir.Rename(from, to) })
}

func (d *patientDir) Remove(name string) error {
	return d.retry(true, func() error { return d.Dir.Remove(name) })
}

func (d *patientDir) Names() (names []string, err error) {
	err = d.retry(false, func() (err error) {
		names, err = d.Dir.Names()
		return err
	})
	return names, err
}

func (d *patientDir) countFull(err error) error {
	if errors.Is(err, vfs.ErrFull) {
		d.snapshotsFull.Add(1)
	}
	return err
}

// patientFile is a segment or a state file. A failed fsync is never retried; see vfs.File.
type patientFile struct {
	vfs.File
	dir *patientDir
}

func (f *patientFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.dir.retry(true, func() (err error) {
		n, err = f.File.WriteAt(p, off)
		return err
	})
	return n, err
}

// snapshotFile fails once the server is closed, which interrupts a long save or restore.
type snapshotFile struct {
	vfs.File
	dir *patientDir
}

func (f *snapshotFile) ReadAt(p []byte, off int64) (int, error) {
	if isClosed(f.dir.closed) {
		return 0, ErrClosed
	}
	return f.File.ReadAt(p, off)
}

func (f *snapshotFile) WriteAt(p []byte, off int64) (int, error) {
	if isClosed(f.dir.closed) {
		return 0, ErrClosed
	}
	n, err := f.File.WriteAt(p, off)
	return n, f.dir.countFull(err)
}

func (f *snapshotFile) Sync() error { return f.dir.countFull(f.File.Sync()) }

// After a snapshot from the leader has not fit, the next attempt begins when more space is free. In case free space is
// misreported, it also begins after a pause that doubles from receivePauseMin to receivePauseMax.
const (
	receivePauseMin = 30 * time.Second
	receivePauseMax = 8 * time.Minute
)

// receiveGate keeps the leader from sending a snapshot again and again to a disk that it does not fit on.
type receiveGate struct {
	diskFree func() int64

	mu    sync.Mutex
	until time.Time // zero: open
	pause time.Duration
	free  int64 // space that is known not to be enough
}

// starve notes that a chunk has not fit after received bytes. The transfer fails only at its last chunk, and space that
// is freed until then must count as new. The space of the discarded chunks must not.
func (g *receiveGate) starve(received uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.free = g.diskFree() + int64(received)
}

func (g *receiveGate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pause = min(max(2*g.pause, receivePauseMin), receivePauseMax)
	g.until, g.free = time.Now().Add(g.pause), min(g.free, g.diskFree())
}

func (g *receiveGate) isOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.until.IsZero() && (time.Now().After(g.until) || g.diskFree() > g.free+max(1<<20, g.free/16)) {
		g.until = time.Time{}
	}
	return g.until.IsZero()
}
