package wal

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
)

// A log cannot have a gap, so recovery gives up everything from its first corrupt frame on. Those files may hold the last copy
// of some entries, and an operator may want to examine them. So they are quarantined: kept under another name until nothing is
// missing, or until a leader sends a snapshot, which supersedes them and may need their disk space.
//
// The same files are the only evidence of what is missing. The invariant is therefore that the meta (the record in the vote
// files) durably holds core.HardState.Missing before any segment leaves the log. With segments 1 to 3, and a corrupt frame in the
// middle of segment 2:
//
//	step                                          after a crash, the next recovery
//	copy segment 2 to damaged-log-…02             begins again
//	write the meta: Missing, last segment 2, cut  ends the log at the same frame, and renames segment 3 as an orphan
//	rename segment 3 to damaged-log-…03           ends the log at the same frame, even if that now looks like a torn write
//	(the caller) cut segment 2 before the frame   finds an intact log, and Missing in the meta
//
// No recovery ever reads a quarantined file: Missing already covers its entries, and they come from a leader. While entries are
// missing, a further recovery keeps the copies that exist. The segment of the same number has been cut since, and whatever it has
// gained came from a leader.
//
// If the corrupt frame is the first of segment 2, that file is renamed instead of copied, and the caller creates a new one.
// A corrupt snapshot is quarantined at the end of recovery, by removeOrphans.

// damagedPrefix starts the names of quarantined segments and snapshots. Not all are corrupt: segment 3 above is intact.
const damagedPrefix = "damaged-"

// isQuarantined reports whether name is that of a quarantined segment or snapshot.
func isQuarantined(name string) bool {
	original, ok := strings.CutPrefix(name, damagedPrefix)
	_, isSegment := segmentNumber(original)
	_, isSnapshot := snapshotNumber(original)
	return ok && (isSegment || isSnapshot)
}

// quarantine takes the first three steps for r.corrupt. Missing must already be set in memory.
func (r *recovery) quarantine() error {
	l := r.log
	corrupt := r.corrupt

	toRename := corrupt.later
	if corrupt.at == 0 {
		toRename = append([]uint64{corrupt.segment}, corrupt.later...)
	} else {
		// The log still needs the frames before the corrupt one.
		if err := r.copyToQuarantine(corrupt.segment); err != nil {
			return err
		}
	}

	// In any other phase, used segments after the last one would make the next recovery refuse the meta as outdated.
	l.meta.phase = phaseCut
	l.meta.lastSegment = corrupt.segment
	if err := l.writeMeta(); err != nil {
		return err
	}

	for _, n := range toRename {
		// The corruption may be that the segment is absent.
		err := r.moveToQuarantine(n)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	l.hasQuarantined = true
	return l.dir.Sync()
}

// hasCopy reports whether an earlier recovery has quarantined segment n for entries that are still missing.
func (r *recovery) hasCopy(n uint64) bool {
	return r.wasMissing && slices.Contains(r.names, damagedPrefix+segmentName(n))
}

// copyToQuarantine copies segment n, which is the last one that was read, with any blocks that recovery has rebuilt. The copy gets
// its name only when it is complete, because the next recovery would keep a partial one.
func (r *recovery) copyToQuarantine(n uint64) error {
	if r.hasCopy(n) {
		return nil
	}

	dir := r.log.dir
	err := r.withRoom(func() error { return writeFile(dir, newName, r.lastData) })
	if err != nil {
		return err
	}
	return dir.Rename(newName, damagedPrefix+segmentName(n))
}

// moveToQuarantine takes segment n out of the log.
func (r *recovery) moveToQuarantine(n uint64) error {
	l := r.log
	if r.hasCopy(n) {
		return l.dir.Remove(segmentName(n))
	}
	l.hasQuarantined = true
	return l.dir.Rename(segmentName(n), damagedPrefix+segmentName(n))
}

// removeQuarantined removes the quarantined files. Either nothing is missing, or a leader, which has every committed entry,
// is sending its snapshot.
func (l *Log) removeQuarantined() error {
	names, err := l.dir.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if !isQuarantined(name) {
			continue
		}
		if err := l.dir.Remove(name); err != nil {
			return err
		}
	}

	l.hasQuarantined = false
	return nil
}
