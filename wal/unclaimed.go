package wal

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// An orphan is a file that the recovered log does not name. Crashes leave orphans, but so does an operator who mixes files of
// different times or replicas. An orphan that no crash explains is called unclaimed, and recovery does not remove it:
//
//	orphan                                                 explanation                         what recovery does
//	a segment before the first                             a snapshot covers its entries       recycles or removes it
//	a segment after the last, with one frame               the meta did not name it yet        removes it
//	a segment after the last, with frames given up         a recovery has cut it off           removes it
//	a segment after the last, with other frames            none: the meta's vote is outdated   fails
//	a snapshot up to the chosen one                        its removal was interrupted         removes it
//	a later snapshot, beyond the end of a closed log       none: Close removes those           sets it aside
//	any other later snapshot                               no record named it yet              removes it
//	an unreadable or wrong snapshot that the log named     corruption                          quarantines it
//	any other snapshot of another directory                none                                sets it aside
//	any other unreadable snapshot                          its writing was interrupted         removes it
//
// Removing a later snapshot is safe, because nothing depends on one that no record names: the log is compacted, and a
// leader's snapshot is acknowledged, only after that record.
//
// The protection has a gap. Recovery marks the log as open before it deals with the orphans. After a crash in between, the
// next one cannot tell that the log was closed, and removes a snapshot beyond its end.
//
// checkUnclaimed looks for unclaimed segments before recovery writes anything, and removeOrphans does the rest as its last step.
// If the disk is full in between, withRoom removes some orphans early; those are called expendable.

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

		// In phaseCut, an unfinished recovery may have cut off the later segments, so their frames prove nothing.
		n, ok := segmentNumber(name)
		if !ok || n <= l.meta.lastSegment || l.meta.phase == phaseCut {
			continue
		}
		data, err := readAll(l.dir, name)
		if err != nil {
			return err
		}

		// A segment gets a frame after its first, which is at offset zero, only once a meta names it. So such a frame shows
		// that there was a later meta, unless a recovery has cut the segment off and crashed just before removeOrphans. That
		// recovery has stored a new boot number, which is higher than that of any frame in the segment. An outdated meta has
		// the boot number of those frames, or a lower one.
		for f := range r.frames().headersFrom(n, data, l.block) {
			if f.offset > 0 && f.boot >= uint64(l.meta.boot) {
				return &DamageError{metaNames[0], 0, "it is older than " + name,
					"put back the files that were replaced by earlier copies; if they are lost, " + nextReplace}
			}
		}
	}
	return nil
}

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
// step. The meta that has dropped the segments must be durable.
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

// removeEarly removes an expendable file before recovery has made the log durable, unless a power loss could make it necessary.
func (r *recovery) removeEarly(name string) error {
	n, isSnapshot := snapshotNumber(name)
	if !isSnapshot {
		return r.log.dir.Remove(name)
	}

	// An intact earlier snapshot stays. The record that names the chosen one may be only in the page cache, and after a power
	// loss the log would name the earlier one again. An unreadable snapshot is useless, and no record names a later one.
	s, err := r.log.verify(n)
	if err == nil && s.Index <= r.snapshot.Index {
		return nil
	}
	return r.removeOrphanedSnapshot(n)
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
			// Keep the file for recycling, or remove it if there are enough of those.
			l.setFree(segment, l.sizeOfFree(name))
		case isSnapshot && snapshot == r.corruptSnapshot:
			// The log named this snapshot when recovery began, so it is quarantined until a leader has replaced it.
			l.hasQuarantined = true
			err = l.dir.Rename(name, damagedPrefix+name)
		case isSnapshot:
			err = r.removeOrphanedSnapshot(snapshot)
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

// removeOrphanedSnapshot removes or sets aside snapshot file n, which the recovered log does not name.
func (r *recovery) removeOrphanedSnapshot(n uint64) error {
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
		// An interrupted write is the usual cause. Corruption of an orphan looks the same, and is as harmless.
		r.noteRepair(replica.RepairTorn, name, 0, "a snapshot was cut short")
		return l.dir.Remove(name)

	case s.Index > r.snapshot.Index:
		r.unpublished = append(r.unpublished, name)
		return l.dir.Remove(name)
	}

	// The snapshot is merely old, or its file is already gone. A failure to remove it must not fail Open, so this only lists
	// it for RemoveObsolete.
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
