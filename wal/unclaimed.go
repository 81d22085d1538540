package wal

import (
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/replica"
)

// An orphan is a file that the recovered log does not name. The last step of recovery removes the orphans that a crash can have
// left. But an operator who mixes files of different times or replicas leaves orphans too. A snapshot that looks like that is
// called unclaimed, and is set aside under another name.
//
// The rows are in the order of the code. "Later" means a higher index than that of the snapshot from which the replica starts.
//
//	orphan                                              usual cause                       what recovery does
//	a segment before the first                          a snapshot covers its entries     recycles or removes it
//	a snapshot that the log named, but could not use    corruption                        quarantines it (quarantine.go)
//	an intact snapshot of another directory             an operator                       sets it aside
//	a snapshot beyond the end of a cleanly closed log   an operator: Close removes those  sets it aside
//	an unreadable snapshot                              its writing was interrupted       removes it
//	a later snapshot                                    no record named it yet            removes it
//	any other snapshot                                  its removal was interrupted       removes it
//	a segment after the last, if entries were missing   a recovery was interrupted        quarantines it
//	any other segment after the last                    see outdated_meta.go              removes it
//
// Removing a later snapshot is safe, because nothing depends on one that no record names: the log is compacted, and a
// leader's snapshot is acknowledged, only after that record.
//
// The fourth row can err both ways, and neither costs an acknowledged entry. A power loss can bring back a snapshot that the log
// had removed without a sync, which is then set aside. And recovery marks the log as open before this step, so after a crash in
// between, the next one removes a snapshot that it should have set aside.

// unclaimedPrefix starts the names of the snapshots that were set aside. Only an operator removes them.
const unclaimedPrefix = "unclaimed-"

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
		case isSegment && r.wasMissing:
			// An interrupted recovery may have given this segment up.
			err = r.moveToQuarantine(segment)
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

	// verify reads the whole file. It takes a snapshot of another directory for corrupt, because the directory's ID differs.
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
