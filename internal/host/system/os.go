package system

import (
	"os"
	"time"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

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
func (OS) DiskFree(path string) int64 { return DiskFree(path) }

// SegmentBytes implements System.
func (OS) SegmentBytes() int64 { return 0 }

// Commit implements System.
func (OS) Commit(_ string, write func() error) error { return write() }

// MakeDir implements System.
func (OS) MakeDir(path string) error { return osfs.MakeDir(path) }

// SyncDir implements System.
func (OS) SyncDir(path string) error { return osfs.SyncDir(path) }

// ReplaceFile implements System.
func (OS) ReplaceFile(path string, content []byte) error { return osfs.ReplaceFile(path, content) }

// ReadDir implements System.
func (OS) ReadDir(path string) ([]Entry, error) {
	files, err := os.ReadDir(path)
	entries := make([]Entry, len(files))
	for i, f := range files {
		entries[i] = Entry{f.Name(), f.IsDir()}
	}
	return entries, err
}

// ReadFile implements System.
func (OS) ReadFile(path string) ([]byte, error) { return os.ReadFile(path) }

// Rename implements System.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// RemoveAll implements System.
func (OS) RemoveAll(path string) error { return os.RemoveAll(path) }

// ClockOffset implements System.
func (OS) ClockOffset() time.Duration { return suspension.get(readInstant(), suspended) }
