package wal

import (
	"errors"
	"io/fs"
)

// A snapshot file is unpublished until a record in the log names it. Some never are: a save or a transfer fails, a later save
// replaces the file, or the log is closed first. Nothing depends on such a file, so it may be removed at any time.
//
// The invariant is that a cleanly closed log has no unpublished snapshot beyond its end. If the log ends at entry 90, recovery
// takes a snapshot at 100 for one that an operator has brought in, and sets it aside; see unclaimed.go.

// removeUnpublished removes snapshot file n, which this process has written and will not publish. If that fails, the file
// becomes a leftover, and RemoveObsolete tries again. So does Close, which must also make the removal durable.
func (l *Log) removeUnpublished(n uint64) error {
	err := l.dir.Remove(snapshotName(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		defer l.guard()()
		l.shared.leftovers = append(l.shared.leftovers, n)
		l.shared.obsolete = append(l.shared.obsolete, snapshotName(n))
	}
	return err
}

// removeUnpublishedAtClose durably removes the leftovers, and a saved snapshot beyond the end of the log, as remains when its
// publication waits for disk space. A saved snapshot within the log is only forgotten: the next recovery removes it.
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
