//go:build unix

package osfs

import (
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// These methods reach files through the directory's descriptor, because its path may lead elsewhere after a mount or a
// rename. Unlike os.Root, they follow a symbolic link out of the directory.

// at makes a system call on the directory, and repeats it while it is interrupted.
func (d *Dir) at(op, name string, call func(dir int) error) error {
	c, err := d.self.SyscallConn()
	if err != nil {
		return err
	}

	var failed error
	err = c.Control(func(fd uintptr) {
		for failed = unix.EINTR; failed == unix.EINTR; {
			failed = call(int(fd))
		}
	})
	if err != nil {
		failed = fs.ErrClosed
	}
	if failed != nil {
		return &fs.PathError{Op: op, Path: filepath.Join(d.path, name), Err: failed}
	}
	return nil
}

func (d *Dir) openAt(name string, flags int) (*os.File, error) {
	var fd int
	err := d.at("open", name, func(dir int) (err error) {
		fd, err = unix.Openat(dir, name, flags|unix.O_CLOEXEC, 0o600)
		return err
	})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), filepath.Join(d.path, name)), nil
}

func (d *Dir) openLock() (*os.File, error) { return d.openAt(lockName, os.O_RDWR|os.O_CREATE) }

func (d *Dir) reopen() (*os.File, error) { return d.openAt(".", os.O_RDONLY) }

func (d *Dir) renameAt(from, to string) error {
	return d.at("rename", from, func(dir int) error { return unix.Renameat(dir, from, dir, to) })
}

func (d *Dir) removeAt(name string) error {
	return d.at("remove", name, func(dir int) error { return unix.Unlinkat(dir, name, 0) })
}

// statAt follows a symbolic link.
func (d *Dir) statAt(name string) (regular bool, size int64, err error) {
	var s unix.Stat_t
	err = d.at("stat", name, func(dir int) error { return unix.Fstatat(dir, name, &s, 0) })
	return s.Mode&unix.S_IFMT == unix.S_IFREG, s.Size, err
}
