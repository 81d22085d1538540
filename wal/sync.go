package wal

import "github.com/seaworthy-raft/seaworthy/core"

// Sync makes the records that Append has buffered durable. They pass through three stages:
//
//	buffered   in l.content                           after Append
//	written    in a frame numbered above l.synced     after writeBuffered
//	durable    in a frame numbered up to l.synced     after syncSegment
//
// The invariant is that, once the log is open, l.synced rises only after an fsync of the segment has succeeded. Recovery
// depends on it, because the frame headers and the meta (the record in the vote files) repeat that number as proof of what
// was durable. For example:
//
//	Append 1.5 MiB   the buffer is large, so frame 7 is written   its header says: frame 6 is durable
//	Append 1 KiB     buffered
//	Sync             frame 8 is written                           its header says: frame 6 is durable
//	                 fsync, and l.synced becomes 8                the meta says: frame 8 is durable
//
// A power loss before that fsync may keep frame 8 and tear frame 7. Nothing says that 7 was durable, so recovery rightly
// discards both.
//
// The steps of a Sync, with each function below its caller:
//
//	Sync
//	  syncJournal         if the log shares a journal with other logs, that may store the buffer instead (journal.go)
//	  syncAndCleanUp      otherwise:
//	    syncFiles
//	      writeBuffered   writes the buffer as a frame
//	      syncSegment     calls fsync on the segment, and raises l.synced
//	      maybeMark       about once per MiB of frames, writes l.synced to the meta, with an fsync (mark.go)
//	      syncMeta        makes a new term or vote durable (meta.go)
//	  Mark                writes l.synced to the meta, without an fsync (mark.go)

// Sync implements replica.Storage. It ignores its argument and makes all appended writes durable. The log must be open.
func (l *Log) Sync(uint64) error {
	if l.failed != nil {
		return l.failed
	}

	// If the log has a journal, that may make the buffered records durable instead.
	durable := l.syncJournal()
	if !durable {
		if err := l.syncAndCleanUp(); err != nil {
			return err
		}
	}

	if l.options.DefersMark {
		return nil
	}
	return l.Mark()
}

// syncAndCleanUp makes all appended writes durable in the log's own files, and then does the housekeeping, which cannot fail.
func (l *Log) syncAndCleanUp() error {
	if l.failed != nil {
		return l.failed
	}

	idle := !l.isFrameDue() && l.framesAreDurable()
	if err := l.syncFiles(); err != nil {
		return l.fail(err)
	}

	// Remove obsolete files, preallocate more of the next segment, and free oversized buffers. A Sync that had nothing to
	// write is the occasion to retry a preallocation that has failed.
	l.removeDiscarded()
	l.advancePreallocation(idle)
	l.shed()
	return nil
}

// syncFiles makes the frames and the meta durable, and then gives up the files that they no longer need.
func (l *Log) syncFiles() error {
	if err := l.writeBuffered(); err != nil {
		return err
	}
	if err := l.syncSegment(); err != nil {
		return err
	}

	// If maybeMark syncs the meta, that includes any new term or vote, and clears metaUnsynced.
	if err := l.maybeMark(); err != nil {
		return err
	}
	// A new term or vote has been written, and the replica may announce it once Sync returns.
	if l.metaUnsynced {
		if err := l.syncMeta(); err != nil {
			return err
		}
	}

	// Only now is a crash certain to leave a log that needs neither the corrupt files that recovery has kept (the
	// quarantine), nor the old snapshots that writes have released.
	if l.isQuarantineOver() {
		if err := l.removeQuarantined(); err != nil {
			return err
		}
	}
	l.discardReleased()
	return nil
}

// isQuarantineOver reports whether there are quarantined files although a leader has replaced all missing entries.
func (l *Log) isQuarantineOver() bool {
	return l.hasQuarantined && l.meta.hard.Missing == (core.EntryID{})
}

// framesAreDurable reports whether all written frames are durable.
func (l *Log) framesAreDurable() bool { return l.synced == l.next.number-1 }

// syncSegment makes the written frames durable. No records may be buffered, because it also lets a journal forget its copy
// of them. Earlier segments need no sync: each was synced before the next one began.
func (l *Log) syncSegment() error {
	if l.framesAreDurable() {
		return nil
	}
	if err := l.segment.Sync(); err != nil {
		return err
	}

	l.synced = l.next.number - 1
	l.releaseTail()
	return nil
}
