package osfs

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/windows"
)

// shareAll lets an open file be renamed and removed. Package os opens files without FILE_SHARE_DELETE.
const shareAll = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE

// openFile opens a file with os.O_RDONLY or os.O_RDWR, and creates it with os.O_CREATE|os.O_EXCL.
func openFile(path string, flags int) (*os.File, error) {
	access, disposition := uint32(windows.GENERIC_READ), uint32(windows.OPEN_EXISTING)
	if flags&os.O_RDWR != 0 {
		access |= windows.GENERIC_WRITE
	}
	if flags&os.O_CREATE != 0 {
		disposition = windows.CREATE_NEW
	}
	return createFile(path, access, disposition, windows.FILE_ATTRIBUTE_NORMAL)
}

// openDir opens a directory for syncDir, which needs the right to add files or the right to add directories. In the
// root of a drive, users have only the second.
func openDir(path string) (*os.File, error) {
	d, err := createFile(path, windows.GENERIC_WRITE, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if errors.Is(err, fs.ErrPermission) {
		return createFile(path, windows.FILE_APPEND_DATA, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	}
	return d, err
}

func createFile(path string, access, disposition, attributes uint32) (*os.File, error) {
	name, err := systemPath(path)
	var h windows.Handle
	if err == nil {
		err = retryShared(func() (err error) {
			h, err = windows.CreateFile(name, access, shareAll, nil, disposition, attributes, 0)
			return err
		}, windows.ERROR_SHARING_VIOLATION)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}

// systemPath returns a path in the extended form, which is not limited to 260 characters.
func systemPath(path string) (*uint16, error) {
	path, err := filepath.Abs(path)
	switch {
	case err != nil:
		return nil, err
	case strings.HasPrefix(path, `\\?\`) || strings.HasPrefix(path, `\\.\`):
	case strings.HasPrefix(path, `\\`):
		path = `\\?\UNC` + path[1:]
	default:
		path = `\\?\` + path
	}
	return windows.UTF16PtrFromString(path)
}

func syncDir(d *os.File) error {
	err := d.Sync()
	if errors.Is(err, windows.ERROR_INVALID_FUNCTION) || errors.Is(err, windows.ERROR_NOT_SUPPORTED) {
		return nil // the file system cannot flush a directory, as on some network shares
	}
	return err
}

// rename replaces the file named to, which must not be open.
func rename(from, to string) error {
	a, errFrom := systemPath(from)
	b, errTo := systemPath(to)
	err := errors.Join(errFrom, errTo)
	if err == nil {
		err = retryShared(func() error {
			return windows.MoveFileEx(a, b, windows.MOVEFILE_REPLACE_EXISTING|windows.MOVEFILE_WRITE_THROUGH)
		}, windows.ERROR_SHARING_VIOLATION, windows.ERROR_ACCESS_DENIED)
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// remove frees the name at once. Depending on the file system, a deleted file otherwise keeps its name until it is
// closed, and can neither be opened nor created again meanwhile.
func remove(path string) error {
	aside := filepath.Join(filepath.Dir(path), removedPrefix+rand.Text())
	if err := rename(path, aside); isFull(err) {
		return os.Remove(path) // the new name needs space, which the caller is trying to free
	} else if err != nil {
		return err
	}
	_ = os.Remove(aside) // if this fails, the next Open tries again
	return nil
}

// sharingWait is how long an operation waits for a virus scanner, an indexer or a backup program to close a file.
const sharingWait = 2 * time.Second

// retryShared repeats op for up to sharingWait while it returns one of the transient errors.
func retryShared(op func() error, transient ...error) error {
	for pause, waited := time.Millisecond, time.Duration(0); ; pause, waited = 2*pause, waited+pause {
		err, again := op(), false
		for _, t := range transient {
			again = again || errors.Is(err, t)
		}
		if !again || waited >= sharingWait {
			return err
		}
		time.Sleep(pause)
	}
}

// takeLock takes an exclusive lock, which lasts until the file is closed or the process exits.
func takeLock(f *os.File) error { return lockFile(f, windows.LOCKFILE_EXCLUSIVE_LOCK) }

// shareLock is like takeLock, but takes a shared lock.
func shareLock(f *os.File) error { return lockFile(f, 0) }

// releaseLock does nothing. No child inherits the file's handle, so closing it suffices.
func releaseLock(*os.File) {}

func lockFile(f *os.File, how uint32) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), how|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

func isFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}
