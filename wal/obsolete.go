package wal

import (
	"errors"
	"io/fs"
	"slices"
)

// A file is obsolete once the durable meta of the log no longer names it. Its name is never used again, and recovery
// removes it too. Its removal may therefore happen at any time, and a failure does not concern the log.

// discard notes that a file is obsolete.
func (l *Log) discard(name string) {
	defer l.guard()()
	l.shared.obsolete = append(l.shared.obsolete, name)
	l.discarded++
}

// removeDiscarded removes the files that have become obsolete since its last call, unless the host does that.
func (l *Log) removeDiscarded() {
	if l.options.DefersRemoval || l.removedUpTo == l.discarded {
		return
	}
	l.removedUpTo = l.discarded
	_ = l.RemoveObsolete() // the next call tries again
}

// RemoveObsolete removes the segments and snapshots that the log no longer needs; see Options.DefersRemoval. With
// Options.Lock, it may be called concurrently with all methods but Open. An error leaves the log usable, and a later call
// tries those files again.
func (l *Log) RemoveObsolete() (failed error) {
	release := l.guard()
	names := slices.Clone(l.shared.obsolete)
	release()

	for _, name := range names {
		err := l.dir.Remove(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = err
			continue
		}

		release := l.guard()
		l.shared.obsolete = slices.DeleteFunc(l.shared.obsolete, func(other string) bool { return other == name })
		release()
	}
	return failed
}
