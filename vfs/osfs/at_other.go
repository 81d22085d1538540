//go:build !unix

package osfs

import (
	"os"
	"path/filepath"
)

// These methods reach files by path. Windows does not rename a directory while its lock file is open.

func (d *Dir) openAt(name string, flags int) (*os.File, error) {
	return openFile(filepath.Join(d.path, name), flags)
}

func (d *Dir) openLock() (*os.File, error) {
	return os.OpenFile(filepath.Join(d.path, lockName), os.O_RDWR|os.O_CREATE, 0o600)
}

func (d *Dir) reopen() (*os.File, error) { return os.Open(d.path) }

func (d *Dir) renameAt(from, to string) error {
	return rename(filepath.Join(d.path, from), filepath.Join(d.path, to))
}

func (d *Dir) removeAt(name string) error { return remove(filepath.Join(d.path, name)) }

func (d *Dir) statAt(name string) (regular bool, size int64, err error) {
	s, err := os.Stat(filepath.Join(d.path, name))
	if err != nil {
		return false, 0, err
	}
	return s.Mode().IsRegular(), s.Size(), nil
}
