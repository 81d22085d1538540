package system

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

var reservations sync.Map // from a cleaned path to its *reservation

// Reserve locks the directory of a write-ahead log until release is called. Meanwhile OpenLog lends it to one user at a
// time within this process. A program thereby holds one lock from before it opens a state machine's files until after it
// has closed them, although package server opens and closes the log in between.
func Reserve(path string) (release func() error, err error) {
	dir, err := At(path).OpenLog(path)
	if err != nil {
		return nil, err
	}
	reservations.Store(filepath.Clean(path), &reservation{LogDir: dir})
	return sync.OnceValue(func() error {
		reservations.Delete(filepath.Clean(path))
		return dir.Close()
	}), nil
}

// OpenLog is At(path).OpenLog(path), except that it borrows a directory that this process has reserved.
func OpenLog(path string) (LogDir, error) {
	found, ok := reservations.Load(filepath.Clean(path))
	if !ok {
		return At(path).OpenLog(path)
	}
	r := found.(*reservation)
	if !r.lent.CompareAndSwap(false, true) {
		return nil, fmt.Errorf("%s: %w", path, osfs.ErrLocked)
	}
	return r, nil
}

type reservation struct {
	LogDir
	lent atomic.Bool
}

// Close ends the loan, and keeps the lock.
func (r *reservation) Close() error {
	r.lent.Store(false)
	return nil
}
