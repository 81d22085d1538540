package wal

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A replica that reports missing entries waits for a leader to replace them. A sole voter has no such leader, so its host may
// prefer that Open fails, and leaves the corrupt files to the operator. The host is asked before recovery changes the log, and
// gets the latest members that are still known. It is not asked about a loss that only a shared journal reveals.
//
// Recovery has set these fields by then:
//
//	r.corrupt           the corrupt part of the log, or nil
//	r.corruptSnapshot   the file of the snapshot that the log names (l.image.latest) if that is unreadable, or else zero
//	r.snapshot          the snapshot from which the replica would start

// checkDiscard calls Options.CheckDiscard before a corrupt segment or snapshot is given up. It does so even if the log seems to
// reach the last missing entry, because the core still waits for a leader then.
func (r *recovery) checkDiscard() error {
	l := r.log
	foundCorruption := r.corrupt != nil || r.corruptSnapshot != 0
	if l.options.CheckDiscard == nil || !foundCorruption || l.meta.hard.Missing == (core.EntryID{}) {
		return nil
	}
	if l.meta.phase == phaseCut {
		// An interrupted recovery has passed this point, and has already recorded the loss.
		return nil
	}

	file := snapshotName(r.corruptSnapshot)
	if r.corrupt != nil {
		file = segmentName(r.corrupt.segment)
	}

	// The host decides by the latest known members. Normally those are in the chosen snapshot and the log that is usable with it.
	// If the named snapshot is later, it is unreadable, but the log's record of it still has its members. The host then gets
	// that record and all entries that were read.
	snapshot := r.snapshot.Snapshot
	known := r.usableLog()
	if l.image.latest.Index > snapshot.Index {
		snapshot = l.image.latest.Snapshot
		known = &l.image
	}

	// Of the entries that Options.LoadBytes has evicted from memory, only the configurations are left.
	entries := slices.Concat(known.evicted.configurations, known.entries)
	return l.options.CheckDiscard(file, &core.State{Snapshot: snapshot, Entries: entries})
}
