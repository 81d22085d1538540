package wal

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/journal/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A log in a logtail.Dir shares its fsyncs with other logs. Sync leaves the records of the next frame in the buffer, and
// has a journal store a copy of them: the tail. When the log does write and sync that frame, which is a checkpoint, the
// tail becomes obsolete. If the log still ends before the frame after a crash, recovery writes it from the tail.
//
// The state names the journal from Open until Close, so recovery notices a journal that is absent or has lost data. Terms
// and votes never depend on the journal. docs/internals/design.md has the argument.

// tailCheck identifies the place of the next frame.
func (l *Log) tailCheck() uint64 {
	return digest.Word(digest.Word(l.next.before, l.state.ballot), uint64(l.state.boot))
}

// syncJournal makes the buffered records durable in the journal, and reports whether that completes a Sync.
func (l *Log) syncJournal() bool {
	if l.journal == nil || (len(l.content) == 0 && !l.commitChanged) || l.synced != l.next.number-1 || l.voted {
		return false
	}
	if len(l.released) > 0 || (l.damaged && l.state.hard.Missing == (core.EntryID{})) {
		return false // files may be removed only when the log's own files do without them
	}
	l.deferred = true // even a Store that fails may leave the tail behind
	l.tail = logtail.Tail{Life: l.state.life, Boot: l.state.boot, Frame: l.synced, Check: l.tailCheck(),
		Commit: l.next.commit, Last: l.image.end(), Records: l.content}
	stored := l.journal.Store(&l.tail)
	l.tail.Records = nil
	return stored
}

// checkpointBefore syncs the log if w may write the state. The state's commit index must not exceed the log's own files.
func (l *Log) checkpointBefore(w *replica.Write) error {
	if !l.deferred || !w.HardStateSet || (!l.changesBallot(&w.HardState) && l.fits(0)) {
		return nil
	}
	if err := l.flush(); err != nil {
		return err
	}
	return l.syncLog()
}

// releaseTail is called when all frames are durable and nothing is buffered.
func (l *Log) releaseTail() {
	if l.deferred {
		l.deferred = false
		l.journal.Release(l.state.life)
	}
}

// askJournal returns the ID of the journal, or zero, and the tail that may continue the log, or nil.
func (l *Log) askJournal() (id uint64, t *logtail.Tail, err error) {
	if l.journal == nil && l.state.journal != 0 {
		return 0, nil, logtail.ErrJournaled
	} else if l.journal == nil {
		return 0, nil, nil
	}
	id, t, err = l.journal.Recover(l.state.life)
	// A recovery that has cut the log or completed its boot has already written the tail, or recorded it as missing.
	if t != nil && (l.state.journal == 0 || l.state.phase == phaseCut || t.Boot < l.state.boot) {
		t = nil
	}
	return id, t, err
}

// readTail records what the journal shows to be missing. If t continues the frames that were read, readTail applies it
// to the image and returns true.
func (l *Log) readTail(id uint64, t *logtail.Tail, lost *lostPart) (redo bool, err error) {
	unknown := core.EntryID{Term: core.TermUnknown}
	if l.state.journal != 0 && l.state.journal != id {
		l.markMissing(unknown, replica.Repair{Kind: replica.RepairTail, File: "journal",
			What: "the journal that held the end of the log is damaged or missing"})
	}
	switch {
	case t == nil || t.Frame+1 < l.next.number:
		return false, nil
	case lost != nil:
		l.markMissing(t.Last, replica.Repair{Kind: replica.RepairMissing, File: "journal",
			What: "its entries follow the part of the log that cannot be read"})
		return false, nil
	case t.Frame+1 != l.next.number || t.Check != l.tailCheck() || !l.fits(len(t.Records)):
		l.markMissing(unknown, replica.Repair{Kind: replica.RepairTail, File: segmentName(l.state.segments), Offset: l.offset,
			What: "the journal shows that more of the log was durable"})
		return false, nil
	}
	l.image.index.at = location{l.state.segments, l.offset}
	if what := l.image.replay(t.Records, false); what != "" {
		return false, &DamageError{"journal", 0, what, nextReplace}
	}
	l.state.hard.Commit = t.Commit
	return true, nil
}

// redo writes the frame that readTail has applied.
func (l *Log) redo(t *logtail.Tail) error {
	l.next.boot = uint64(t.Boot)
	if err := l.writeFrame(t.Records); err != nil {
		return err
	}
	return l.syncLog()
}

// Among many logs most are small or idle, so a log with a journal begins with a small segment, and keeps no more space
// and memory than its share.
const (
	firstSegmentBytes = 64 << 10
	// leanBytes is the share below which a log has no spare segment, and keeps nothing from one snapshot to the next.
	leanBytes = 8 << 20
)

// nextSegmentBytes returns the usual size of the next segment.
func (l *Log) nextSegmentBytes() int64 {
	if l.journal == nil {
		return l.options.SegmentBytes
	}
	return min(l.options.SegmentBytes, max(min(4*l.size, l.journal.ShareBytes()), firstSegmentBytes))
}

func (l *Log) isLean() bool { return l.journal != nil && l.journal.ShareBytes() < leanBytes }

// shed frees large buffers. Nothing must be buffered.
func (l *Log) shed() {
	if !l.isLean() {
		return
	}
	if int64(max(cap(l.content), cap(l.bytes))) > l.journal.ShareBytes()/8 {
		l.content, l.bytes = nil, nil
	}
	if l.incoming == nil {
		l.receiving = codec{}
	}
}
