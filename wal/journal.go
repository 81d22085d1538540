package wal

import (
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/journal/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A host with many logs cannot afford an fsync for each. Logs in a logtail.Dir therefore share a journal, which makes the
// writes of all of them durable with one fsync.
//
// Normally, Sync writes the buffered records to a segment as the next frame. With a journal, it leaves them in the buffer, and
// the journal stores a copy: the tail. Each tail replaces the previous one. When the log does write and sync that frame, which
// is a checkpoint, the tail becomes obsolete.
//
//	                         segments end with   buffer     tail                  after a crash, recovery
//	                         frame 3: entry 5    empty      none
//	Append 6, Sync           frame 3             6          after frame 3: 6      writes frame 4 from the tail
//	Append 7, Sync           frame 3             6, 7       after frame 3: 6, 7   writes frame 4 from the tail
//	Append 8, checkpoint     frame 4: entry 8    empty      released              ignores the tail, if it is still there
//
// There are three invariants:
//
//   - A tail follows a durable frame, and the frame that the log writes after that one begins with the tail's records. So a tail
//     is needed exactly while the log ends at the frame that it follows.
//   - The meta (the record in the vote files) never depends on a tail. Terms and votes are not in the journal, and the meta's
//     commit index covers only entries in the log's own files.
//   - From Open until Close, the meta holds the journal's ID. A journal that has lost anything gets a new ID, so recovery notices
//     that acknowledged entries may be gone.

// tailCheck identifies the place of the next frame: the previous frame's checksum, the hard state in the meta, and the boot.
// A frame number would not suffice, because numbers are used again after recovery has cut the log.
func (l *Log) tailCheck() uint64 {
	return digest.Word(digest.Word(l.next.before, l.meta.hardStateSeq), uint64(l.meta.boot))
}

// syncJournal makes the buffered records durable in the journal, and reports whether that completes a Sync. Otherwise the
// caller must sync the log's own files.
func (l *Log) syncJournal() bool {
	switch {
	case l.journal == nil || !l.isFrameDue():
		// There is no journal, or nothing to store in it.
		return false
	case !l.framesAreDurable():
		// A large write has left an unsynced frame. The tail lacks its records, so a power loss would take them.
		return false
	case l.metaUnsynced:
		// A term or vote waits for this Sync. If a power loss took it after the replica has answered, it could vote twice.
		return false
	case len(l.released) > 0 || l.isQuarantineOver():
		// Old snapshots or quarantined files wait for removal, which is safe only once the log's own files do without them.
		return false
	}

	// Even a Store that fails may leave the tail behind.
	l.tailInJournal = true
	l.journalTail = logtail.Tail{
		Life:    l.meta.life,
		Boot:    l.meta.boot,
		Frame:   l.synced,
		Check:   l.tailCheck(),
		Commit:  l.next.commit,
		Last:    l.image.end(),
		Records: l.content,
	}
	stored := l.journal.Store(&l.journalTail)
	l.journalTail.Records = nil
	return stored
}

// checkpointBefore makes a checkpoint if the journal may hold a tail and w may write its hard state to the meta. Without it
// (entries are index@term):
//
//  1. The segments end with 6@1. A new leader replaces that by 6@2, which is durable only in the tail, and commits it.
//  2. w votes in term 3, and writes commit index 6 to the meta.
//  3. The meta reaches the disk, and the power fails before the next frame does.
//  4. The tail's check names the previous hard state, so recovery cannot use it, and reports missing entries on an intact disk.
//     Worse, it returns 6@1 with commit index 6, and the replica applies an entry that was never committed.
func (l *Log) checkpointBefore(w *replica.Write) error {
	if !l.tailInJournal || !w.HardStateSet {
		return nil
	}

	// A new commit index alone goes to the meta only if the segment has no space for a frame; see setHardState.
	mayWriteMeta := l.changesMoreThanCommit(&w.HardState) || !l.fits(0)
	if !mayWriteMeta {
		return nil
	}

	if err := l.flush(); err != nil {
		return err
	}
	return l.syncLog()
}

// releaseTail lets the journal forget the tail. All frames must be durable, and nothing may be buffered. The release itself
// is not durable, so the tail may be back after a crash.
func (l *Log) releaseTail() {
	if l.tailInJournal {
		l.tailInJournal = false
		l.journal.Release(l.meta.life)
	}
}

// askJournal sets r.journalID, and sets r.journalTail if the journal has a tail that no earlier recovery or Close has dealt
// with. It needs only the meta.
func (r *recovery) askJournal() error {
	l := r.log
	if l.journal == nil {
		if l.meta.journal != 0 {
			// The log crashed while it had a journal, and is now opened without one. In the example at the top, it would end at
			// entry 5 and look intact, although it has acknowledged 7.
			return logtail.ErrJournaled
		}
		return nil
	}

	id, tail, err := l.journal.Recover(l.meta.life)
	if err != nil {
		return err
	}
	r.journalID = id

	switch {
	case tail == nil:
		// The journal has nothing of this log.

	case l.meta.journal == 0:
		// The log was closed cleanly, or last ran without a journal. Its own files hold all that it has acknowledged.

	case l.meta.phase == phaseCut:
		// A recovery crashed after it had written the tail or recorded it as missing. Say that the tail follows frame 9 and
		// ends at entry 40, and that frame 8 was corrupt. That recovery has recorded 40 as missing, and cut the log after
		// frame 7. This one would find an intact log that ends too early for the tail, and replace 40 by "unknown".

	case tail.Boot < l.meta.boot:
		// A recovery has dealt with the tail and finished, but a crash has undone the release. Say that it cut the log as above,
		// and that a leader has since replaced all missing entries, in a new frame 8. The old tail would suggest that a
		// frame 9 is gone, and the repaired replica would report missing entries again.

	default:
		r.journalTail = tail
	}
	return nil
}

// readTail compares the journal with the frames that readLog has accepted. If the tail continues them, readTail applies it
// to the image and returns true, and the caller must call writeTail. It reports what the journal shows to be missing.
func (r *recovery) readTail() (applied bool, err error) {
	l := r.log
	tail := r.journalTail

	// This is not the journal that the log has used. Any number of acknowledged entries may have been only in that one.
	if l.meta.journal != 0 && l.meta.journal != r.journalID {
		r.reportMissing(unknownEntry, replica.Repair{Kind: replica.RepairTail, File: "journal",
			What: "the journal that held the end of the log is damaged or missing"})
	}
	if tail == nil {
		return false, nil
	}

	// l.next.number is the number of the first frame that the log lacks.
	tailFrame := tail.Frame + 1
	switch {
	case tailFrame < l.next.number:
		// A checkpoint has written the tail's frame. Applying the tail again could undo a later truncation.
		return false, nil

	case r.corrupt != nil:
		// The log is cut at a corrupt frame, and cannot have a gap. The tail's entries may have been acknowledged.
		r.reportMissing(tail.Last, replica.Repair{Kind: replica.RepairMissing, File: "journal",
			What: "its entries follow the part of the log that cannot be read"})
		return false, nil

	case tailFrame != l.next.number || tail.Check != l.tailCheck() || !l.fits(len(tail.Records)):
		// The log looks intact, but does not end where the tail was stored: after that frame, with that hard state, and with
		// space reserved for the records. So durable data is gone, and there is no telling how much.
		r.reportMissing(unknownEntry, replica.Repair{Kind: replica.RepairTail, File: segmentName(l.meta.lastSegment),
			Offset: l.offset, What: "the journal shows that more of the log was durable"})
		return false, nil
	}

	l.image.index.at = location{l.meta.lastSegment, l.offset}
	corruption := l.image.replay(tail.Records, false)
	if corruption != "" {
		return false, &DamageError{"journal", 0, corruption, nextReplace}
	}

	// The tail is newer than the meta and every frame, and so is its commit index.
	l.meta.hard.Commit = tail.Commit
	return true, nil
}

// writeTail makes the checkpoint for the tail that readTail has applied. It must precede the next write of the meta, which
// has the tail's commit index, and after which askJournal may ignore the tail.
func (r *recovery) writeTail() error {
	l := r.log
	l.next.boot = uint64(r.journalTail.Boot)
	if err := l.writeFrame(r.journalTail.Records); err != nil {
		return err
	}
	return l.syncLog()
}
