package wal

import (
	"errors"
	"io/fs"
)

// A snapshot file is unpublished until a record in the log names it. Some never are: a save or a transfer fails, a later save
// replaces the file, or the log is closed first. Nothing depends on a file that will never be named, so it may be removed.
//
// Close removes the unpublished snapshots beyond the end of the log. If a cleanly closed log ends at entry 90, recovery takes
// a snapshot at 100 for one that an operator has brought in, and sets it aside; see unclaimed.go.
//
// Only the removals by Close are synced here. An earlier one becomes durable with the next sync of the directory, if there is
// any. So a power loss may bring a file back even after Close. Recovery then sets it aside, which costs only disk space.

// removeUnpublished removes snapshot file n, which this process has written and will not publish. It does not sync the
// directory. If the removal fails, it lists the file twice: as obsolete, so that RemoveObsolete tries again, and as a
// leftover, so that Close does.
func (l *Log) removeUnpublished(n uint64) error {
	err := l.dir.Remove(snapshotName(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		defer l.guard()()
		l.shared.leftovers = append(l.shared.leftovers, n)
		l.shared.obsolete = append(l.shared.obsolete, snapshotName(n))
	}
	return err
}

// removeUnpublishedAtClose durably removes the leftovers, and the snapshot that was saved last, if that is unpublished and
// beyond the end of the log. The log may end before it if the write of its last entries still waits for disk space, and the
// publication waits behind that. A saved snapshot within the log is only forgotten: the next recovery removes it.
func (l *Log) removeUnpublishedAtClose() error {
	release := l.guard()
	files := l.shared.leftovers
	if l.shared.saved != nil && l.shared.saved.Index > l.image.end().Index {
		files = append(files, l.shared.saved.file)
	}
	l.shared.saved = nil
	l.shared.leftovers = nil
	release()

	if len(files) == 0 {
		return nil
	}
	for _, n := range files {
		if err := l.dir.Remove(snapshotName(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return l.dir.Sync()
}
