package trash

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// IsVacant reports whether dir is absent, or holds nothing but retained backups.
func IsVacant(dir string) (bool, error) {
	entries, err := readDir(dir)
	return err == nil && (len(entries) == 0 || (len(entries) == 1 && entries[0].Name == backupsName)), err
}

// MakeRoom moves the backups out of a vacant directory, where a new replica would rotate them away. It leaves any other
// directory alone.
func MakeRoom(dir string) error {
	dir = filepath.Clean(dir)
	if vacant, err := IsVacant(dir); !vacant {
		return err
	}
	return saveBackups(dir, dir)
}

// MoveInto moves a directory to the place of a vacant one.
func MoveInto(from, to string) error {
	if err := MakeRoom(to); err != nil {
		return err
	}
	entries, err := readDir(to)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		return fmt.Errorf("%s holds other files, such as %s; move them away", to, entries[0].Name)
	}

	if err := system.At(to).RemoveAll(to); err != nil { // it is empty
		return err
	}
	return move(from, to)
}

// moveExceptBackups moves a directory, and returns its backups to the path at which an operator expects them.
func moveExceptBackups(from, to string) error {
	if err := move(from, to); err != nil {
		return err
	}

	// If this fails or is interrupted, Delete saves them.
	backups := filepath.Join(to, backupsName)
	if entries, _ := readDir(backups); len(entries) > 0 {
		_ = move(backups, filepath.Join(from, backupsName))
	}
	return nil
}

// saveBackups moves each directory of backups in or below dir to a new one next to beside.
func saveBackups(dir, beside string) error {
	entries, err := readDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name)
		if e.Name == backupsName {
			err = errors.Join(err, move(path, beside+".backups-"+stamp(time.Now())))
		} else if e.IsDir { // a snapshot directory may be within the data directory
			err = errors.Join(err, saveBackups(path, beside+"."+e.Name))
		}
	}
	return err
}

// move renames durably.
func move(from, to string) error {
	files := system.At(from)
	if err := files.MakeDir(filepath.Dir(to)); err != nil {
		return err
	}
	if err := files.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(files.SyncDir(filepath.Dir(to)), files.SyncDir(filepath.Dir(from)))
}

// readDir takes an absent directory for an empty one.
func readDir(dir string) ([]system.Entry, error) {
	entries, err := system.At(dir).ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

// size returns the bytes of the real files below dir that can be examined.
func size(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil
		}
		if info, err := e.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
