package wal

import (
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A log that shares a journal may have acknowledged records that are in none of its own frames. The journal then holds them as
// the log's tail, together with the number of the frame that they follow; see journal.go. Recovery must add them to the log, or
// else report them in core.HardState.Missing. It must never apply a tail twice, or at another place than it was stored for.
//
//	askJournal   fetches the tail, and ignores one that an earlier recovery or Close has dealt with
//	readTail     compares it with the frames that were read from the segments, and applies it in memory
//	writeTail    writes it as the next frame
//
// Say that the tail follows frame 9, and ends at entry 40:
//
//	the accepted frames end with           readTail
//	frame 10 or later                      ignores the tail, because frame 10 has its records
//	frame 9, as when the tail was stored   applies the tail
//	frame 7, and frame 8 is corrupt        reports entry 40 as missing
//	frame 7, and nothing looks corrupt     reports unknownEntry as missing: acknowledged entries of unknown IDs are gone
//
// The meta (the record in the vote files) says how the previous process ended. meta.journal is the ID of the journal that it
// used, or zero if it used none or closed the log. meta.boot is its boot number, which recovery raises only after all three
// steps. And meta.phase is phaseCut if it crashed in a recovery, after that had durably stored Missing.

// askJournal sets r.journalID, and sets r.journalTail if the journal has a tail that no earlier recovery or Close has dealt
// with. It needs only the meta.
func (r *recovery) askJournal() error {
	l := r.log
	if l.journal == nil {
		if l.meta.journal != 0 {
			// The log crashed while it had a journal, and is now opened without one. In the example, it would end at
			// frame 9 and look intact, although it has acknowledged entry 40.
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
		// An interrupted recovery has written the tail as a frame, or has covered it by Missing. In the third row of the
		// example, it has stored 40 and ended the log after frame 7. That now looks like the fourth row, which would replace
		// 40 by unknownEntry.

	case tail.Boot < l.meta.boot:
		// A recovery has dealt with the tail and finished, but a crash has brought the released tail back. Say that it was the
		// third row, and that a leader has since replaced all missing entries, in a new frame 8. The old tail would suggest
		// that frame 9 is gone, and the repaired replica would report missing entries again.

	default:
		r.journalTail = tail
	}
	return nil
}

// readTail compares the journal with the frames that were accepted. If the tail continues them, readTail applies it
// to l.image, the log in memory, and returns true; the caller must then call writeTail. It reports what the journal shows
// to be missing.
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

	// tail.Frame is the frame before the tail. l.next.number is the first frame that the log lacks.
	frameOfTail := tail.Frame + 1
	switch {
	case frameOfTail < l.next.number:
		// The log has written the tail's frame itself. Applying the tail again could undo a later truncation.
		return false, nil

	case r.corrupt != nil:
		// The log ends before a corrupt frame, and cannot have a gap. The tail's entries may have been acknowledged.
		r.reportMissing(tail.Last, replica.Repair{Kind: replica.RepairMissing, File: "journal",
			What: "its entries follow the part of the log that cannot be read"})
		return false, nil

	case frameOfTail != l.next.number || tail.Check != l.tailCheck() || !l.fits(len(tail.Records)):
		// The log looks intact, but does not end where the tail was stored: after that frame, with that hard state and boot,
		// and with space reserved for the records. So durable data is gone, and there is no telling how much.
		r.reportMissing(unknownEntry, replica.Repair{Kind: replica.RepairTail, File: segmentName(l.meta.lastSegment),
			Offset: l.offset, What: "the journal shows that more of the log was durable"})
		return false, nil
	}

	// The entries will be in the next frame, which is where a fetch has to look for them.
	const beginsSegment = false
	l.image.index.at = location{l.meta.lastSegment, l.offset}
	corruption := l.image.replay(tail.Records, beginsSegment)
	if corruption != "" {
		return false, &DamageError{"journal", 0, corruption, nextReplace}
	}

	// The last case above has shown that no frame or hard state was written after the tail, so its commit index is the newest.
	l.meta.hard.Commit = tail.Commit
	return true, nil
}

// writeTail writes and syncs the frame for the tail that readTail has applied. It must precede the next write of the meta, which
// has the tail's commit index, and after which askJournal may ignore the tail.
func (r *recovery) writeTail() error {
	l := r.log

	// The header names the boot that appended the records. l.next still has that of the last frame, which may be an earlier one.
	l.next.boot = uint64(r.journalTail.Boot)
	if err := l.writeFrame(r.journalTail.Records); err != nil {
		return err
	}
	return l.syncSegment()
}
