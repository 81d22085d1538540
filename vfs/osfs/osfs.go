// Package osfs implements vfs.Dir on the operating system's file system, and the other durable file operations that a
// data directory needs.
//
// On Windows, Rename cannot replace a file that is open, and new files inherit the permissions of their directory.
package osfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// lockName is the lock file that guards the directory. Names does not list it.
const lockName = "LOCK"

// removedPrefix begins the name of a file that was removed while it was open, on Windows. Names does not list it.
const removedPrefix = ".osfs-removed-"

// ErrLocked is returned if another process, or another Dir in this process, holds the directory's lock.
var ErrLocked = errors.New("osfs: another process uses this directory; stop it first")

// Dir is a directory on disk. The directories and files that it creates are accessible only to the current user.
// On Unix it remains the directory that was opened, even if that is renamed, unmounted or hidden by another mount. If
// another program deletes or replaces an open file there, the file's next Sync fails with ErrDeleted.
type Dir struct {
	path     string
	self     *os.File
	lock     *os.File // nil if a read-only directory has no lock file
	readOnly bool
	syncing  sync.Mutex // snapshots are saved on another goroutine
	failed   error      // of Sync
	named    namedFiles

	freeing    sync.WaitGroup // see removeGradually
	freeingOne chan struct{}  // a lock; waiting for a Mutex would stop the clock of testing/synctest
	unfreed    atomic.Int32   // files that freeing has not finished
	closing    atomic.Bool
}

// Open opens the directory, creating it if necessary, and locks it exclusively until Close. It returns ErrLocked if the
// directory is in use.
func Open(path string) (*Dir, error) {
	if err := MakeDir(path); err != nil {
		return nil, err
	}
	self, err := openDir(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{path: path, self: self, freeingOne: make(chan struct{}, 1)}

	d.lock, err = d.openLock()
	if err != nil {
		_ = d.Close()
		return nil, full(err)
	}
	err = takeLock(d.lock)
	if err == nil { // in this order, one of two simultaneous calls succeeds
		err = lockDir(self, false)
	}
	if err != nil {
		_ = d.Close()
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	entries, _ := d.entries() // Names reports a failure
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), removedPrefix) { // a crash has interrupted its removal
			_ = d.removeAt(e.Name())
		}
	}

	// The lock file is what shows that a partly created log is no other program's. A power loss must not undo its creation and
	// keep that of a later file, or the next start would refuse the directory.
	if len(entries) == 1 {
		_ = d.Sync() // the next Sync repeats any error
	}
	return d, nil
}

// OpenReadOnly opens a directory for reading. It does not even create the lock file, so it works on read-only media. It
// holds a shared lock until Close: other readers are allowed, but Open fails. Some systems need the lock file for that.
func OpenReadOnly(path string) (*Dir, error) {
	self, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{path: path, self: self, readOnly: true}
	if _, err := self.Readdirnames(1); err != nil && err != io.EOF {
		return nil, errors.Join(err, d.Close())
	}
	if err := lockDir(self, true); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), d.Close())
	}
	d.lock, err = d.openToRead(lockName)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return d, nil
	case err == nil:
		err = shareLock(d.lock)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), d.Close())
	}
	return d, nil
}

// openToRead opens a regular file. Other kinds of file could block forever or never reach EOF.
func (d *Dir) openToRead(name string) (*os.File, error) {
	switch regular, _, err := d.statAt(name); {
	case err != nil:
		return nil, err
	case !regular:
		return nil, &fs.PathError{Op: "open", Path: filepath.Join(d.path, name), Err: errors.New("not a regular file")}
	}
	return d.openAt(name, os.O_RDONLY)
}

// Close releases the directory and its lock. It does not close the files that were opened in it.
func (d *Dir) Close() error {
	d.closing.Store(true)
	d.freeing.Wait()

	// Closing the files would not suffice. A child that another goroutine is starting has copies of their descriptors, and so
	// keeps the locks, until it has called exec.
	unlockDir(d.self)
	if d.lock == nil {
		return d.self.Close()
	}
	releaseLock(d.lock)
	return errors.Join(d.self.Close(), d.lock.Close())
}

// check returns an error if name is invalid, or if op would modify a read-only directory.
func (d *Dir) check(op, name string) error {
	if d.readOnly && op != "open" {
		return &fs.PathError{Op: op, Path: name, Err: fs.ErrPermission}
	}
	if name == "" || name == "." || name == ".." || isReserved(name) || strings.ContainsAny(name, `/\`) {
		return &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	return nil
}

func isReserved(name string) bool { return name == lockName || strings.HasPrefix(name, removedPrefix) }

// Create implements vfs.Dir.
func (d *Dir) Create(name string) (vfs.File, error) {
	return d.open("create", name, os.O_CREATE|os.O_EXCL)
}

// Open implements vfs.Dir.
func (d *Dir) Open(name string) (vfs.File, error) { return d.open("open", name, 0) }

func (d *Dir) open(op, name string, flags int) (vfs.File, error) {
	err := d.check(op, name)
	if err != nil {
		return nil, err
	}
	var f *os.File
	if d.readOnly {
		f, err = d.openToRead(name)
	} else {
		f, err = d.openAt(name, os.O_RDWR|flags)
	}
	if err != nil {
		return nil, full(err)
	}

	opened := &file{File: f, named: &d.named, stream: flags&os.O_CREATE != 0}
	d.named.add(opened, name)
	return opened, nil
}

// Rename implements vfs.Dir.
func (d *Dir) Rename(from, to string) error {
	if err := cmp.Or(d.check("rename", from), d.check("rename", to)); err != nil {
		return err
	}
	if from != to {
		d.named.forget(to)
	}
	if err := d.renameAt(from, to); err != nil {
		return full(err)
	}
	d.named.rename(from, to)
	return nil
}

// Remove implements vfs.Dir.
func (d *Dir) Remove(name string) error {
	if err := d.check("remove", name); err != nil {
		return err
	}
	d.named.forget(name)
	return d.removeGradually(name)
}

// Names implements vfs.Dir.
func (d *Dir) Names() ([]string, error) {
	entries, err := d.entries()
	if err != nil {
		return nil, err
	}

	var names []string
	for _, e := range entries {
		regular := e.Type().IsRegular()
		if e.Type()&fs.ModeSymlink != 0 { // Open follows it too
			regular, _, _ = d.statAt(e.Name())
		}
		if regular && !isReserved(e.Name()) {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, nil
}

func (d *Dir) entries() ([]fs.DirEntry, error) {
	dir, err := d.reopen()
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.ReadDir(-1)
}

// Sync implements vfs.Dir.
func (d *Dir) Sync() error {
	d.syncing.Lock()
	defer d.syncing.Unlock()
	if d.failed == nil && !d.readOnly {
		d.failed = syncDir(d.self)
	}
	return d.failed
}

// file adapts an os.File to vfs.File.
type file struct {
	*os.File
	named  *namedFiles
	failed error // of Sync
	stream bool  // the file is new, and grows with its writes
	dirty  int   // bytes written since the last sync or write-back
	lost   error // of a write-back, for the next Sync to report
}

// ReadAt implements vfs.File. On Linux, a bad sector fails only the reads that touch its page.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) || readInPages(f.File) != nil {
		return n, err
	}
	return f.File.ReadAt(p, off)
}

// dirtyBytesMax bounds what a stream sends to the disk at once. The syncs of other files queue behind that much.
const dirtyBytesMax = 256 << 10

// largeWriteBytes is the size from which other writes go to the disk at once. The disk then works while a log encodes the
// remaining frames of the same sync.
const largeWriteBytes = 1 << 20

// WriteAt implements vfs.File.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if f.failed != nil {
		return 0, f.failed
	}
	if f.stream && f.dirty >= dirtyBytesMax && f.lost == nil {
		f.lost = beginWriteBack(f.File)
		f.dirty = 0
	}
	n, err := f.File.WriteAt(p, off)
	f.dirty += n
	if !f.stream && n >= largeWriteBytes && f.lost == nil {
		f.lost = queueWriteBack(f.File, off, int64(n))
	}
	return n, full(f.named.relabel(f, err))
}

// Size implements vfs.File.
func (f *file) Size() (int64, error) {
	s, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return s.Size(), nil
}

// Truncate implements vfs.File.
func (f *file) Truncate(size int64) error {
	if f.failed != nil {
		return f.failed
	}
	return full(f.File.Truncate(size))
}

// zeros is what Fill writes at once. Linux caches a file in folios as large as the writes that filled it, and each later
// write or sync walks all blocks of its folio, so a larger size makes small writes slower.
var zeros [64 << 10]byte

// fillPieceBytes is how much Fill sends to the disk at once. The syncs of other files may queue behind it.
const fillPieceBytes = 512 << 10

// Fill implements vfs.File.
func (f *file) Fill(size int64) error {
	if n, err := f.Size(); err != nil {
		return err
	} else if n != 0 || size < 0 {
		return &fs.PathError{Op: "fill", Path: f.Name(), Err: fs.ErrInvalid}
	}
	f.stream = false
	for at := int64(0); at < size; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-at)], at); err != nil {
			return err
		}
		if end := at + int64(len(zeros)); end%fillPieceBytes == 0 {
			if err := full(writeBack(f.File, end-fillPieceBytes, fillPieceBytes)); err != nil {
				f.fail(err) // the next sync would not report it again
				return err
			}
			f.dirty = 0
		}
	}
	return nil
}

// Sync implements vfs.File.
func (f *file) Sync() error {
	if f.failed != nil {
		return f.failed
	}
	f.dirty = 0
	err := full(f.named.relabel(f, cmp.Or(f.lost, syncData(f.File), f.named.check(f))))
	if err != nil && !errors.Is(err, fs.ErrClosed) {
		f.fail(err)
	}
	return err
}

// fail makes err the result of all later writes and syncs, and drops the file from the page cache, so that whoever opens it
// next continues from what the disk has. If the first write to a block has failed, ext4 in Linux 6.12 loses every later write
// to it for as long as its page is cached, although their syncs succeed.
func (f *file) fail(err error) {
	f.failed = err
	evict(f.File)
}

// Close implements vfs.File.
func (f *file) Close() error {
	f.named.drop(f)
	return f.File.Close()
}

// full wraps an out-of-space error with vfs.ErrFull.
func full(err error) error {
	if err != nil && isFull(err) {
		return fmt.Errorf("%w: %w", vfs.ErrFull, err)
	}
	return err
}
