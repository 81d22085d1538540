package osfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MakeDir creates a directory and any missing parents, accessible only to the current user, and makes their names
// durable. Without that, a power loss could remove the directory with all files that were synced in it.
func MakeDir(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	return makeDir(path, SyncDir)
}

func makeDir(path string, sync func(dir string) error) error {
	parent := filepath.Dir(path)
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		// The process that created it may not have synced its name. A failure is no error, because the parent may be another
		// user's, or read-only.
		_ = sync(parent)
		return nil
	case errors.Is(err, fs.ErrNotExist) && parent != path:
		if err := makeDir(parent, sync); err != nil {
			return err
		}
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		if info, statErr := os.Stat(path); statErr != nil || !info.IsDir() { // another process may have been faster
			return full(err)
		}
	}
	if err := sync(parent); !errors.Is(err, fs.ErrPermission) { // a parent may be writable, but not readable
		return err
	}
	return nil
}

// SyncDir makes the entries of a directory durable. Unlike a sync of the result of os.Open, it also works on Windows.
// It does nothing on a file system that cannot sync directories, such as some network shares.
func SyncDir(path string) error {
	d, err := openDir(path)
	if err != nil {
		return err
	}
	if err = syncDir(d); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(full(err), d.Close())
}

// ReplaceFile atomically and durably sets the content of a file, which is accessible only to the current user. It uses
// the name path+".new" meanwhile. If the disk is out of space, the error matches vfs.ErrFull.
func ReplaceFile(path string, content []byte) error {
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return full(err)
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = rename(f.Name(), path)
	}
	if err != nil {
		return full(err)
	}
	return SyncDir(filepath.Dir(path))
}
