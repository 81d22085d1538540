package wal

import (
	"errors"
	"io/fs"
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
//	write the meta: Missing, last segment 2, cut  ends the log at the same frame, and removes segment 3 as an orphan
//	rename segment 3 to damaged-log-…03           ends the log at the same frame, even if that now looks like a torn write
//	(the caller) cut segment 2 before the frame   finds an intact log, and Missing in the meta
//
// So a crash between the second and third steps costs the copy of segment 3. That is safe, because no recovery ever reads a
// quarantined file: Missing already covers its entries, and they come from a leader. For the same reason, a second
// corruption of a segment may replace its quarantined copy.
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
		// The log still needs the frames before the corrupt one. The copy includes any blocks that recovery has rebuilt.
		name := damagedPrefix + segmentName(corrupt.segment)
		err := r.withRoom(func() error { return writeFile(l.dir, name, r.lastData) })
		if err != nil {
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
		err := l.dir.Rename(segmentName(n), damagedPrefix+segmentName(n))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	l.hasQuarantined = true
	return l.dir.Sync()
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
