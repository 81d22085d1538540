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

// checkUnclaimed returns an error if the log continues beyond the segments that the meta names. It also reserves the
// numbers of the snapshots that were set aside, so that none of them is replaced.
func (r *recovery) checkUnclaimed() error {
	l := r.log
	for _, name := range r.names {
		if original, ok := strings.CutPrefix(name, unclaimedPrefix); ok {
			n, _ := snapshotNumber(original)
			l.shared.lastFile = max(l.shared.lastFile, n)
		}

		n, ok := segmentNumber(name)
		if !ok || n <= l.meta.lastSegment || l.meta.phase == phaseCut {
			continue
		}
		data, err := readAll(l.dir, name)
		if err != nil {
			return err
		}

		// A segment gets its second frame only after the meta names it. A frame of an earlier boot was cut off by a recovery.
		for f := range r.frames().headersFrom(n, data, l.block) {
			if f.offset > 0 && f.boot >= uint64(l.meta.boot) {
				return &DamageError{metaNames[0], 0, "it is older than " + name,
					"put back the files that were replaced by earlier copies; if they are lost, " + nextReplace}
			}
		}
	}
	return nil
}

// noteExpendable finds the segments before the first one, which were kept only for followers or for reuse, and the
// snapshots that recovery does not use.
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
// step. The meta that has dropped the segments must be durable.
func (r *recovery) withRoom(create func() error) error {
	err := create()
	if !errors.Is(err, vfs.ErrFull) || len(r.expendable) == 0 {
		return err
	}

	for _, name := range r.expendable {
		if err := r.expend(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	r.expendable = nil
	return create()
}

// expend removes an expendable file before recovery has made the log durable.
func (r *recovery) expend(name string) error {
	n, isSnapshot := snapshotNumber(name)
	if !isSnapshot {
		return r.log.dir.Remove(name)
	}

	// The record of the latest snapshot may be only in the page cache. After a power loss, the log needs the earlier one.
	if s, err := r.log.verify(n); err == nil && s.Index <= r.snapshot.Index {
		return nil
	}
	return r.disposeSnapshot(n)
}

// removeOrphans is the last step of recovery. It deals with the files that the recovered log does not name, such as segments and
// snapshots whose creation or removal a crash has interrupted.
func (r *recovery) removeOrphans() error {
	l := r.log
	names, err := l.dir.Names()
	if err != nil {
		return err
	}

	for _, name := range names {
		if !isOurs(name) || l.usesFile(name) {
			continue
		}

		segment, isSegment := segmentNumber(name)
		snapshot, isSnapshot := snapshotNumber(name)
		switch {
		case isSegment && segment < l.meta.firstSegment:
			l.setFree(segment, l.sizeOfFree(name))
		case isSnapshot && snapshot == r.corruptSnapshot:
			l.hasQuarantined = true
			err = l.dir.Rename(name, damagedPrefix+name)
		case isSnapshot:
			err = r.disposeSnapshot(snapshot)
		default:
			// This is a segment after the last one, or a file that was being prepared.
			err = l.dir.Remove(name)
		}
		if err != nil {
			return err
		}
	}

	_ = l.RemoveObsolete() // a later call tries again
	return nil
}

// isOurs reports whether a Log creates files with such a name. Other files are left alone.
func isOurs(name string) bool {
	_, isSegment := segmentNumber(name)
	_, isSnapshot := snapshotNumber(name)
	isMeta := slices.Contains(metaNames[:], name)
	return isSegment || isSnapshot || isMeta || isQuarantined(name) || name == newName || name == foundingName
}

// usesFile reports whether a log that has just been recovered needs a file, or already keeps it for recycling or in quarantine.
func (l *Log) usesFile(name string) bool {
	if n, ok := segmentNumber(name); ok {
		inLog := n >= l.meta.firstSegment && n <= l.meta.lastSegment
		return inLog || slices.ContainsFunc(l.free, func(f freeSegment) bool { return f.number == n })
	}

	needed := []string{metaNames[0], metaNames[1], foundingName, snapshotName(l.image.latest.file)}
	return slices.Contains(needed, name) || isQuarantined(name)
}

// disposeSnapshot removes or sets aside snapshot file n, which the recovered log does not name.
func (r *recovery) disposeSnapshot(n uint64) error {
	l := r.log
	name := snapshotName(n)
	s, err := l.verify(n)
	if inaccessible(err) {
		return err
	}

	// No crash explains a snapshot of another directory, which fails verification as a corrupt one does. Nor does one explain a
	// snapshot beyond the end of a log that was closed cleanly, because Close removes those.
	corrupt := errors.Is(err, replica.ErrCorrupt)
	foreign := corrupt && l.isForeignSnapshot(n)
	beyondClosedLog := err == nil && r.wasClosed && s.Index > l.image.end().Index

	switch {
	case foreign || beyondClosedLog:
		r.unclaimed = append(r.unclaimed, name)
		return l.dir.Rename(name, unclaimedPrefix+name)

	case corrupt:
		r.noteRepair(replica.RepairTorn, name, 0, "a snapshot was cut short")
		return l.dir.Remove(name)

	case s.Index > r.snapshot.Index:
		r.unpublished = append(r.unpublished, name)
		return l.dir.Remove(name)
	}

	// The snapshot is merely old, so a failure to remove it must not fail Open.
	l.discard(name)
	return nil
}

// isForeignSnapshot reports whether file n is an intact snapshot of another directory.
func (l *Log) isForeignSnapshot(n uint64) bool {
	life, err := lifeOfSnapshot(l.dir, snapshotName(n))
	if err != nil || life == l.meta.life {
		return false
	}

	other := Log{dir: l.dir, meta: meta{life: life}}
	_, err = other.verify(n)
	return err == nil
}

// removeUnpublished removes snapshot file n, which this process has written and will not publish. If that fails,
// RemoveObsolete tries again. So does Close, which must also make the removal durable.
func (l *Log) removeUnpublished(n uint64) error {
	err := l.dir.Remove(snapshotName(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		defer l.guard()()
		l.shared.leftovers = append(l.shared.leftovers, n)
		l.shared.obsolete = append(l.shared.obsolete, snapshotName(n))
	}
	return err
}

// dropUnpublished removes the leftovers, and a snapshot beyond the end of the log that was saved but not published, as
// happens when the log waits for disk space. Nothing depends on them, and after a clean shutdown recovery could not explain
// them.
func (l *Log) dropUnpublished() error {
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
