// Package system is what a replica needs from the machine that holds its data directory. Tests and simulations mount
// another implementation at a directory, so that the code that starts the replica needs no change.
package system

import (
	"io"
	"path/filepath"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/resources"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// System is a machine.
type System interface {
	// OpenLog opens and locks the directory of a write-ahead log, and creates it if necessary.
	OpenLog(path string) (LogDir, error)
	// DiskFree returns the bytes available at path, or zero if that is unknown.
	DiskFree(path string) int64
}

// LogDir is a locked directory. Close releases the lock.
type LogDir interface {
	vfs.Dir
	io.Closer
}

// OS is the real machine.
type OS struct{}

// OpenLog implements System.
func (OS) OpenLog(path string) (LogDir, error) {
	d, err := osfs.Open(path)
	if err != nil {
		return nil, err
	}
	return d, nil
}

// DiskFree implements System.
func (OS) DiskFree(path string) int64 { return resources.DiskFree(path) }

var mounts sync.Map // from a cleaned path to its System

// Mount makes s the system of dir and of everything in it, until unmount is called.
func Mount(dir string, s System) (unmount func()) {
	mounts.Store(filepath.Clean(dir), s)
	return func() { mounts.Delete(filepath.Clean(dir)) }
}

// At returns the system that holds path.
func At(path string) System {
	for path = filepath.Clean(path); ; path = filepath.Dir(path) {
		if s, ok := mounts.Load(path); ok {
			return s.(System)
		}
		if path == filepath.Dir(path) {
			return OS{}
		}
	}
}
