package system

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// SnapshotDir is a data directory's record of a separate directory for its snapshots.
type SnapshotDir struct {
	// Path is relative to the data directory if it lies within it, and absolute otherwise.
	Path string `json:"path"`
	// Owner is the first line of the file OwnerName there.
	Owner string `json:"owner"`
}

// OwnerName is the file that ties a snapshot directory to its replica. Its second line is the data directory's absolute
// path at the last start, or empty if that contains the snapshot directory.
const OwnerName = "snapshots.owner"

// UnclaimedPrefix starts the name of a snapshot that was set aside, as in package wal.
const UnclaimedPrefix = "unclaimed-"

// In returns the path of the snapshot directory of the data directory data.
func (s *SnapshotDir) In(data string) string {
	if filepath.IsAbs(s.Path) {
		return s.Path
	}
	return filepath.Join(data, s.Path)
}

// ReadOwner returns the two lines of the file OwnerName in dir. They are empty if there is no such file.
func ReadOwner(dir string) (owner, data string, err error) {
	text, err := At(dir).ReadFile(filepath.Join(dir, OwnerName))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	owner, data, _ = strings.Cut(strings.TrimSuffix(string(text), "\n"), "\n")
	return owner, data, err
}

// JoinSnapshots returns the directory of a write-ahead log that creates its snapshots in a second directory. Earlier
// snapshots stay in the first until the log removes them. Close closes both.
func JoinSnapshots(log, snapshots LogDir) LogDir { return &joined{log: log, snapshots: snapshots} }

type joined struct {
	log, snapshots LogDir
	// Sync leaves the snapshots' disk alone unless it was used, so that a slow one does not delay every new segment.
	used, synced atomic.Uint64
}

func isSnapshot(name string) bool {
	name = strings.TrimPrefix(name, "damaged-")
	name = strings.TrimPrefix(name, UnclaimedPrefix)
	return strings.HasPrefix(name, "snapshot-")
}

// on calls f with the directory that holds name, or would hold it.
func (j *joined) on(name string, f func(vfs.Dir) error) error {
	if isSnapshot(name) {
		defer j.used.Add(1)
		if err := f(j.snapshots); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return f(j.log)
}

func (j *joined) Create(name string) (vfs.File, error) {
	if !isSnapshot(name) {
		return j.log.Create(name)
	}
	defer j.used.Add(1)
	return j.snapshots.Create(name)
}

func (j *joined) Open(name string) (f vfs.File, err error) {
	err = j.on(name, func(d vfs.Dir) (err error) {
		f, err = d.Open(name)
		return err
	})
	return f, err
}

func (j *joined) Rename(from, to string) error {
	return j.on(from, func(d vfs.Dir) error { return d.Rename(from, to) })
}

func (j *joined) Remove(name string) error {
	return j.on(name, func(d vfs.Dir) error { return d.Remove(name) })
}

func (j *joined) Names() ([]string, error) {
	names, err := j.log.Names()
	more, moreErr := j.snapshots.Names()
	names = append(names, slices.DeleteFunc(more, func(name string) bool { return !isSnapshot(name) })...)
	slices.Sort(names)
	return slices.Compact(names), errors.Join(err, moreErr)
}

func (j *joined) Sync() error {
	if used := j.used.Load(); used > j.synced.Load() {
		if err := j.snapshots.Sync(); err != nil {
			return err
		}
		j.synced.Store(used)
	}
	return j.log.Sync()
}

func (j *joined) Close() error { return errors.Join(j.snapshots.Close(), j.log.Close()) }
