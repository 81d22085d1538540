package wal

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// An fsync costs about as much for many writes as for one. So Append only encodes a write as records in a buffer, and Sync
// writes the buffer to the current segment as one frame, and syncs that. A write passes through three stages:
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
//	                 fsync, and l.synced becomes 8                Mark writes to the meta: frame 8 is durable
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
//	      syncMeta        makes a new term or vote durable (meta.go)
//	  Mark                writes l.synced to the meta, without an fsync (mark.go)

// gatherMax is the number of buffered bytes at which a frame is written without waiting for Sync. A single write may be
// larger.
const gatherMax = 1 << 20

// Append implements replica.Storage. It buffers the write; see Sync.
func (l *Log) Append(w *replica.Write) error {
	if !l.opened {
		return fmt.Errorf("%w: the storage has not been opened", replica.ErrWriteOrder)
	}
	if l.failed != nil {
		return l.failed
	}

	// A hard state that goes to the meta must not depend on records that only a shared journal holds. If w might cause that,
	// this first writes and syncs them as a frame. It does nothing for a log without a journal.
	if err := l.checkpointBefore(w); err != nil {
		return l.fail(err)
	}

	// The backlog is the compacted segments that are kept for peers. Each write says which entries those still need.
	l.backlog.first = w.Keep
	l.backlog.bytesMax = w.KeepBytes
	l.trimBacklog()

	// Reserve the space before the log's contents change, so that the host can repeat a write that a full disk has refused.
	// If the segment is too full, reserve writes the buffer to it and begins the next, so the buffer always fits into one
	// frame at l.offset. A write without records needs no space, so a replica can still vote on a full disk.
	//
	// The two sizes are those of the write's own records, and of the record that names its snapshot as the latest, if any.
	recordBytes := writeBytes(w) + latestBytes(w)
	if recordBytes > 0 {
		if err := l.reserve(len(l.content) + recordBytes); err != nil {
			return err
		}
	}

	// If w publishes or completes a newer snapshot, latest is that one. Its file is durable before a record names it.
	//
	// This precedes order.Take, which validates w, because w may reset or compact the log up to that snapshot. If either refuses
	// w, the snapshot may be left as a file that no record names, but nothing of w is buffered. The earlier writes can still
	// be synced, so the log does not fail; replica.Storage forbids the caller to append again.
	latest, err := l.appendSnapshot(w)
	if err != nil {
		return err
	}
	if err := l.order.Take(w); err != nil {
		return err
	}

	if latest != nil {
		l.content = appendLatest(l.content, latest)
	}
	l.content = appendWrite(slices.Grow(l.content, recordBytes), w)
	if err := l.applyWrite(w, latest); err != nil {
		return l.fail(err)
	}

	// A write may also ask to read entries back. Unless the host has deferred that read, it happens here.
	if w.Fetch != nil && !w.Fetch.Deferred {
		read := l.PrepareFetch(w.Fetch)
		read()
	}
	l.removeDiscarded()
	return nil
}

// applyWrite does the rest of a valid write whose records are buffered. latest is the snapshot that they name, or nil.
func (l *Log) applyWrite(w *replica.Write, latest *stored) error {
	if w.HardStateSet {
		if err := l.setHardState(&w.HardState); err != nil {
			return err
		}
	}

	// The entries will be in the next frame, which is where a fetch has to look for them.
	l.image.index.at = location{l.next.segment, l.offset}
	l.image.apply(w, latest)
	if len(l.content) >= gatherMax {
		if err := l.writeBuffered(); err != nil {
			return err
		}
	}

	for i := range w.Released {
		l.release(&w.Released[i])
	}
	return nil
}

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

	// After every MiB of frames, the meta must durably record them (mark.go). If that is due, maybeMark writes and syncs the
	// whole meta, including any new term or vote, and clears metaUnsynced.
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

// isFrameDue reports whether records or a commit index wait for a frame.
func (l *Log) isFrameDue() bool { return len(l.content) > 0 || l.commitChanged }

// framesAreDurable reports whether all written frames are durable.
func (l *Log) framesAreDurable() bool { return l.synced == l.next.number-1 }

// writeBuffered writes the buffered records and the commit index as one frame, if one is due. It does not sync.
func (l *Log) writeBuffered() error {
	if !l.isFrameDue() {
		return nil
	}

	err := l.writeFrame(l.content)
	l.content = nil
	l.commitChanged = false

	// The next records are gathered in frameBuffer, right after the space for a header, which saves a copy. So no frame with
	// other content may be encoded while records are buffered.
	if cap(l.frameBuffer) > frameHeaderBytes {
		l.content = l.frameBuffer[frameHeaderBytes:frameHeaderBytes]
	}
	return err
}

// writeFrame writes the next frame, without a sync. The caller has reserved the space and applied content to the image.
func (l *Log) writeFrame(content []byte) error {
	// If a frame is corrupt, recovery learns from the later headers whether it was durable, and where the log ended.
	header := &l.next
	header.offset = uint64(l.offset)
	header.durable = l.synced
	header.last = l.image.end()

	l.frameBuffer = appendFrame(l.frameBuffer[:0], header, content)
	if _, err := l.segment.WriteAt(l.frameBuffer, l.offset); err != nil {
		return err
	}
	l.offset += int64(len(l.frameBuffer))
	l.written += int64(len(l.frameBuffer))
	l.frameBuffer = keepSmall(l.frameBuffer)

	// appendFrame has set header.check, this header's checksum. The next header repeats it, so that a frame from before a
	// crash cannot continue newer ones.
	header.number++
	header.before = header.check
	return nil
}

// keepSmall returns b, empty, unless it is so large that its memory should not be kept.
func keepSmall(b []byte) []byte {
	if cap(b) > 4*gatherMax {
		return nil
	}
	return b[:0]
}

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
