package wal

import (
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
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
//   - From the end of Open until Close, the meta holds the journal's ID. A journal that has lost anything gets a new ID, so
//     recovery notices that acknowledged entries may be gone.
//
// This file stores tails, and recover_journal.go reads them back.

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
		Frame:   l.synced, // the frame that the tail follows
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
//     Worse, no frame is corrupt, so it keeps commit index 6. The replica applies 6@1, which was never committed.
func (l *Log) checkpointBefore(w *replica.Write) error {
	if !l.tailInJournal || !w.HardStateSet {
		return nil
	}

	// A new commit index alone goes to the meta only if the segment has no space for a frame; see setHardState.
	mayWriteMeta := l.changesMoreThanCommit(&w.HardState) || !l.fits(0)
	if !mayWriteMeta {
		return nil
	}

	if err := l.writeBuffered(); err != nil {
		return err
	}
	return l.syncSegment()
}

// releaseTail lets the journal forget the tail. All frames must be durable, and nothing may be buffered. The release itself
// is not durable, so the tail may be back after a crash.
func (l *Log) releaseTail() {
	if l.tailInJournal {
		l.tailInJournal = false
		l.journal.Release(l.meta.life)
	}
}
