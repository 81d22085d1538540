package wal

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Recovery removes a file that the log does not name only if a crash explains it:
//
//   - A snapshot that is incomplete, or older than the latest one.
//   - A newer snapshot whose publication was interrupted. Nothing depends on it: the log is compacted, and a leader's
//     snapshot is acknowledged, only once the log names the snapshot.
//   - A segment before the first one, whose entries the latest snapshot covers.
//   - A segment after the last one that has only its first frame, or that an earlier recovery has cut off.
//
// Anything else means that files from different times or replicas were mixed. Such a segment makes Open fail, because
// the term and vote are then outdated. Such a snapshot is set aside.

// unclaimedPrefix starts the names of the snapshots that were set aside. Only an operator removes them.
const unclaimedPrefix = "unclaimed-"

// checkUnclaimed returns an error if the log continues beyond the segments that the state names. It also reserves the
// numbers of the snapshots that were set aside, so that none of them is replaced.
func (l *Log) checkUnclaimed(names []string) error {
	for _, name := range names {
		if original, ok := strings.CutPrefix(name, unclaimedPrefix); ok {
			n, _ := snapshotNumber(original)
			l.files = max(l.files, n)
		}

		n, ok := segmentNumber(name)
		if !ok || n <= l.state.segments || l.state.phase == phaseCut {
			continue
		}
		data, err := readAll(l.dir, name)
		if err != nil {
			return err
		}
		for f := range l.headersFrom(n, data, l.block) {
			if f.offset > 0 && f.boot >= uint64(l.state.boot) {
				return &DamageError{stateNames[0], 0, "it is older than " + name,
					"put back the files that were replaced by earlier copies; if they are lost, " + nextReplace}
			}
		}
	}
	return nil
}

// noteExpendable finds the segments before the first one, which were kept only for followers or for reuse, and the
// snapshots that recovery does not use.
func (l *Log) noteExpendable(names []string) {
	used := []uint64{l.here.latest.file, l.image.latest.file, l.corruptSnapshot}
	for _, name := range names {
		if n, ok := segmentNumber(name); ok && n < l.state.firstSegment {
			l.expendable = append(l.expendable, name)
		}
		if n, ok := snapshotNumber(name); ok && !slices.Contains(used, n) {
			l.expendable = append(l.expendable, name)
		}
	}
}

// withRoom runs a step that creates a file. If the disk is full during a recovery, it removes the expendable files ahead of
// time, and repeats the step. The state that has dropped the segments must be durable.
func (l *Log) withRoom(create func() error) error {
	err := create()
	if !errors.Is(err, vfs.ErrFull) || len(l.expendable) == 0 {
		return err
	}

	for _, name := range l.expendable {
		if err := l.expend(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	l.expendable = nil
	return create()
}

// expend removes an expendable file before recovery has made the log durable.
func (l *Log) expend(name string) error {
	n, isSnapshot := snapshotNumber(name)
	if !isSnapshot {
		return l.dir.Remove(name)
	}

	// The record of the latest snapshot may be only in the page cache. After a power loss, the log needs the earlier one.
	if s, err := l.verify(n); err == nil && s.Index <= l.here.latest.Index {
		return nil
	}
	return l.disposeSnapshot(n)
}

// disposeSnapshot removes or sets aside snapshot file n, which the recovered log does not name.
func (l *Log) disposeSnapshot(n uint64) error {
	name := snapshotName(n)
	s, err := l.verify(n)
	if inaccessible(err) {
		return err
	}

	// Only l.image knows the end by now. l.here shares its positions, which a reset of the log has discarded.
	corrupt := errors.Is(err, replica.ErrCorrupt)
	if (corrupt && l.isForeignSnapshot(n)) || (err == nil && l.wasClosed && s.Index > l.image.end().Index) {
		l.unclaimed = append(l.unclaimed, name)
		return l.dir.Rename(name, unclaimedPrefix+name)
	}

	if corrupt {
		l.noteRepair(replica.RepairTorn, name, 0, "a snapshot was cut short")
	} else if s.Index > l.here.latest.Index {
		l.unpublished = append(l.unpublished, name)
	} else {
		l.discard(name)
		return nil
	}
	return l.dir.Remove(name)
}

// isForeignSnapshot reports whether file n is an intact snapshot of another directory.
func (l *Log) isForeignSnapshot(n uint64) bool {
	life, err := lifeOfSnapshot(l.dir, snapshotName(n))
	if err != nil || life == l.state.life {
		return false
	}

	other := Log{dir: l.dir, state: state{life: life}}
	_, err = other.verify(n)
	return err == nil
}

// removeUnpublished removes snapshot file n, which this process has written and will not publish. If that fails,
// RemoveObsolete tries again. So does Close, which must also make the removal durable.
func (l *Log) removeUnpublished(n uint64) error {
	err := l.dir.Remove(snapshotName(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		defer l.guard()()
		l.leftovers = append(l.leftovers, n)
		l.obsolete = append(l.obsolete, snapshotName(n))
	}
	return err
}

// dropUnpublished removes the leftovers, and a snapshot beyond the end of the log that was saved but not published, as
// happens when the log waits for disk space. Nothing depends on them, and after a clean shutdown recovery could not explain
// them.
func (l *Log) dropUnpublished() error {
	release := l.guard()
	files := l.leftovers
	if l.saved != nil && l.saved.Index > l.image.end().Index {
		files = append(files, l.saved.file)
	}
	l.saved = nil
	l.leftovers = nil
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
