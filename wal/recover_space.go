package wal

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Recovery writes copies of segments, and removes the files that the log does not need only as its last step. On a full disk it
// would never get that far. So if a copy does not fit, it removes some of those files early; they are called expendable.
//
// The invariant is that no file goes early that the next recovery could need, even after a power loss. Say that the log begins
// at segment 5, and that recovery has chosen the snapshot at index 200. Then segment 4, an unreadable snapshot and one at 300
// may go, but an intact snapshot at 100 must stay.

// noteExpendable lists the candidates for an early removal: the segments before the first one, which were kept only for followers
// or for reuse, and the snapshots that are neither chosen nor named by the log.
func (r *recovery) noteExpendable() {
	l := r.log
	used := []uint64{r.snapshot.file, l.image.latest.file, r.corruptSnapshot}
	for _, name := range r.names {
		if n, ok := segmentNumber(name); ok && n < l.meta.firstSegment {
			r.expendable = append(r.expendable, name)
		}
		if n, ok := snapshotNumber(name); ok && !slices.Contains(used, n) {
			r.expendable = append(r.expendable, name)
		}
	}
}

// withRoom runs a step that creates a file. If the disk is full, it removes the expendable files ahead of time, and repeats the
// step. The meta (the record in the vote files), which no longer names those segments, must be durable.
func (r *recovery) withRoom(create func() error) error {
	err := create()
	if !errors.Is(err, vfs.ErrFull) || len(r.expendable) == 0 {
		return err
	}

	for _, name := range r.expendable {
		if err := r.removeEarly(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	r.expendable = nil
	return create()
}

// removeEarly removes an expendable file, unless a power loss could make it necessary.
func (r *recovery) removeEarly(name string) error {
	n, isSnapshot := snapshotNumber(name)
	if !isSnapshot {
		return r.log.dir.Remove(name)
	}

	// An intact snapshot up to the chosen one stays. The record that names the chosen one may be only in the page cache, and
	// after a power loss the log would name an earlier one again.
	s, err := r.log.verify(n)
	if err == nil && s.Index <= r.snapshot.Index {
		return nil
	}

	// An unreadable snapshot is useless. One with a higher index than the chosen one was never named by a record, so nothing
	// depends on it. Both are removed, unless they seem to come from an operator: those are only renamed (unclaimed.go).
	return r.removeOrphanedSnapshot(n)
}
