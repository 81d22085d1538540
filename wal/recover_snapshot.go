package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file chooses the snapshot from which a replica starts. The frames have been read into l.image, which has:
//
//	base     the entry before the log's first one
//	latest   the named snapshot: the one that the log's records name. A new log names the empty snapshot, which has no file
//	hole     whether only the index of the base is known, because a truncation has reached into segments that are gone
//	begun    whether even the first frame was readable
//	last()   the log's last entry, or the base if it has none
//	end()    last() or the named snapshot's last entry, whichever is more up to date
//	holds()  whether an entry is the base or is in the log
//
// Only a log that has lost frames ends with a hole. Segments are dropped after a compaction or reset, and the records from
// then on supply the base again. The loss of those frames has been reported already, so a hole adds nothing to what is
// missing.
//
// Normally the named snapshot is intact, and is the choice. If it is unreadable, or the log has lost frames, recovery takes
// the intact snapshot with the highest index, or the empty one. Any of them is safe, because a snapshot holds only committed
// entries. The choice is r.snapshot, and r.dropsLog says whether the entries are useless with it. Until recordSnapshot writes
// both to the log, l.image continues to describe the files.
//
// There are two invariants. If the named snapshot is unreadable, core.HardState.Missing covers it and the log after it. And the
// commit index covers only entries that were committed. That takes two separate corrections (entries are index@term):
//
//	               the log      named snapshot   commit   the replica starts with
//	conflict       1@1 to 8@1   5@4, corrupt     5        no snapshot, all 8 entries, commit 0, 5@4 missing
//	disconnected   101 to 150   100, corrupt     140      no snapshot, no entries, commit 0, 150 missing
//
// In the conflict, the replica had received a leader's snapshot, and had not yet discarded its own entries, which were never
// committed. Commit index 5 means the snapshot's 5@4. Without the snapshot, the replica would apply 5@1 instead, so
// giveUpSnapshot lowers the commit index.
//
// In the disconnected log, the commit index was right, but the entries are useless without entries 1 to 100. An index beyond the
// end of the log would look like further corruption to the next recovery, so findSnapshot lowers it.

// findSnapshot sets r.snapshot and r.dropsLog, and corrects the hard state in memory. It writes nothing.
func (r *recovery) findSnapshot(logIsIncomplete bool) error {
	l := r.log
	if err := r.verifyNamedSnapshot(); err != nil {
		return err
	}
	if r.corruptSnapshot == 0 && !logIsIncomplete {
		return nil
	}

	if err := r.adoptNewestSnapshot(); err != nil {
		return err
	}
	if !l.image.begun && r.snapshot.file == 0 {
		// Neither a frame nor a snapshot names the members.
		r.snapshot = r.emptySnapshot()
	}

	if !r.logConnectsToSnapshot() {
		// The log is disconnected: the replica starts with the snapshot alone, so nothing beyond that can count as committed.
		r.dropsLog = true
		l.meta.hard.Commit = min(l.meta.hard.Commit, r.snapshot.Index)
	}
	return nil
}

// verifyNamedSnapshot reads all of the snapshot that the log names, and chooses it if it is intact.
func (r *recovery) verifyNamedSnapshot() error {
	l := r.log
	r.snapshot = l.image.latest
	if r.snapshot.file == 0 {
		return nil
	}

	found, err := l.verify(r.snapshot.file)
	if inaccessible(err) {
		return err
	}
	if err != nil || !found.Same(&r.snapshot.Snapshot) {
		r.giveUpSnapshot(errors.Is(err, fs.ErrNotExist))
		return nil
	}
	r.snapshot.fileBytes = found.fileBytes
	return nil
}

// giveUpSnapshot reports the named snapshot as missing, and chooses the empty one instead. Its file is absent, is corrupt, or
// holds another snapshot.
func (r *recovery) giveUpSnapshot(fileIsAbsent bool) {
	l := r.log
	named := &l.image.latest

	// In the first two cases, the meta knows what was acknowledged. They precede the third, which must otherwise report
	// "unknown".
	var missing core.EntryID
	switch {
	case l.meta.phase == phaseClosed && l.meta.durable >= l.next.number-1:
		// The log was closed cleanly and no frame was written since, so the meta has its exact end.
		missing = l.meta.lastEntry

	case l.meta.phase == phaseCut && l.meta.hard.Missing != (core.EntryID{}):
		// An interrupted recovery has recorded what is missing, and nothing has been acknowledged since. It may have seen frames
		// that it then cut off, so an absent file is no reason to replace its result by "unknown". reportMissing keeps the more
		// up to date of that result and this value.
		missing = l.image.end()

	case fileIsAbsent:
		// The log removes a snapshot only after it durably names a later one. So frames may be gone, with any number of entries.
		missing = unknownEntry

	default:
		// The entries after the snapshot may be useless without it, so report the end of the log or the snapshot, whichever is
		// more up to date.
		missing = l.image.end()
	}
	r.reportMissing(missing, replica.Repair{Kind: replica.RepairSnapshot, File: snapshotName(named.file),
		What: fmt.Sprintf("the snapshot at %v cannot be read", named.EntryID)})

	if !l.image.holds(named.EntryID) {
		// The conflict: the log lacks the snapshot's last entry, so the commit index says nothing about any of its entries.
		l.meta.hard.Commit = min(l.meta.hard.Commit, l.image.base.Index)
	}

	r.corruptSnapshot = named.file
	r.snapshot = r.emptySnapshot()
}

// emptySnapshot returns the snapshot at index zero, which has no file and only names the initial members.
func (r *recovery) emptySnapshot() stored {
	return stored{Snapshot: core.Snapshot{Configuration: r.log.founding}}
}

// adoptNewestSnapshot chooses the intact snapshot file with the highest index, if that is higher than the current choice.
func (r *recovery) adoptNewestSnapshot() error {
	for _, name := range r.names {
		n, ok := snapshotNumber(name)
		if !ok {
			continue
		}

		found, err := r.log.verify(n)
		if inaccessible(err) {
			return err
		}
		if err == nil && found.Index > r.snapshot.Index {
			r.snapshot = found
		}
	}
	return nil
}

// logConnectsToSnapshot reports whether the log's base fits the chosen snapshot. A log that begins before the snapshot
// passes. If it lacks the snapshot's last entry, beginBoot drops it later, through replica.Recover. The commit index stays
// valid then, because the snapshot covers every committed entry of such a log.
func (r *recovery) logConnectsToSnapshot() bool {
	image := &r.log.image
	switch {
	case !image.begun || image.hole:
		// The base is unknown.
		return false
	case image.base.Index > r.snapshot.Index:
		// The entries between the snapshot and the base are in neither.
		return false
	case image.base.Index == r.snapshot.Index && image.base.Term != r.snapshot.Term:
		// The oldest segment begins after an entry that was never committed, say 2@1. A frame that is now cut off replaced
		// it by 2@2, where the snapshot ends. replica.Recover would take the two for a contradiction, and refuse to start.
		return false
	}
	return true
}

// usableLog returns the log from which the replica starts: the one that was read, or an empty one after the chosen snapshot.
func (r *recovery) usableLog() *image {
	if r.dropsLog {
		return &image{base: atSnapshot(&r.snapshot.Snapshot), begun: true}
	}
	return &r.log.image
}

// checkDiscard lets the host refuse, through Options.CheckDiscard, before a corrupt segment or snapshot is given up. A sole
// voter, for example, has no leader that could replace the entries. The host is asked even if the log seems to reach the last
// missing entry, because the core still waits for a leader then.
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

// logNamesSnapshot reports whether the log already names the chosen snapshot. The file number alone does not tell, because a
// different snapshot may have had it before.
func (r *recovery) logNamesSnapshot() bool {
	named := &r.log.image.latest
	return r.snapshot.file == named.file && r.snapshot.Same(&named.Snapshot)
}

// syncAdoptedSnapshot makes the chosen snapshot durable, unless it has no file or the log already names it. The previous
// process may have crashed before it synced that file. Recovery is about to remove the earlier snapshots, so a power loss
// would leave none.
//
// An fsync is useless after one that has failed, but a process removes a snapshot whose fsync fails. If it could not, a power
// loss may yet corrupt the file, and the next recovery reports that like any corrupt snapshot.
func (r *recovery) syncAdoptedSnapshot() error {
	if r.snapshot.file == 0 || r.logNamesSnapshot() {
		return nil
	}

	f, err := r.log.dir.Open(snapshotName(r.snapshot.file))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// recordSnapshot makes the files agree with start, the state from which the replica starts. If they differ, it writes and syncs
// one frame that names the chosen snapshot, or resets the log to it, or both. Missing must already be durable.
func (r *recovery) recordSnapshot(start *core.State) error {
	l := r.log

	var content []byte
	if !r.logNamesSnapshot() {
		content = appendLatest(content, &r.snapshot)
	}

	// A replica that starts without entries appends right after its snapshot, so the log in the files must end there too. A
	// reset record empties the log, and makes the snapshot's last entry its base. A log with a hole needs one even if its end
	// is correct, because nothing else gives the next recovery the term of the base.
	var reset replica.Write
	startsEmpty := len(start.Entries) == 0 && start.Evicted == nil
	if startsEmpty && (l.image.hole || l.image.last() != atSnapshot(&r.snapshot.Snapshot)) {
		reset = replica.Write{Reset: true, ResetTo: r.snapshot.Snapshot}
		content = appendWrite(content, &reset)
	}
	if len(content) == 0 {
		return nil
	}

	if !l.fits(len(content)) {
		if err := l.rotate(len(content), r.prepareSegment); err != nil {
			return err
		}
	}

	// The image must agree with the frame. apply makes the chosen snapshot the named one, and applies the reset, if there is
	// one.
	l.image.apply(&reset, &r.snapshot)
	l.image.hole = false
	if err := l.writeFrame(content); err != nil {
		return err
	}
	return l.syncSegment()
}
