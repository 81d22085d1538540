package wal

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// An fsync costs about as much for many writes as for one. So Append only encodes a replica.Write as records in a buffer,
// l.content. The buffer later goes to the current segment, a preallocated file, as one numbered frame: a header, the records and
// a parity block. That happens in Sync (sync.go), or earlier if the buffer is large or the segment is full.
//
// The invariant is that the buffer always fits into the current segment at l.offset. So a full disk can refuse an Append, but
// never the frame for one that has succeeded. Say that 900 KiB are buffered, and the segment has 1 MiB left:
//
//	the next write           what Append does
//	50 KiB                   buffers it
//	200 KiB                  writes the 900 KiB as a frame, begins a new segment, and buffers the write
//	200 KiB, on a full disk  returns replica.ErrFull; the 900 KiB can still be synced
//
// An I/O error in a segment or a vote file goes through l.fail, after which the log refuses all writes. A lack of space for
// a new segment, or an invalid write, does not, because the earlier writes are unharmed.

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

	// A log may share a journal with other logs, which then holds its buffered records durably (journal.go). The hard state in
	// the vote files must not depend on such records, so if w might cause that, they are first written and synced as a frame.
	if err := l.checkpointBefore(w); err != nil {
		return l.fail(err)
	}

	// The backlog is the compacted segments that are kept for lagging peers. It is not part of the log, so trimming it is harmless
	// even if w is refused below. Doing it first lets reserve recycle the segments that it frees.
	l.backlog.first = w.Keep
	l.backlog.bytesMax = w.KeepBytes
	l.trimBacklog()

	// Reserve space for w's own records, and for the record that names its snapshot, if it has one. reserve begins a new segment
	// if necessary, and calls l.fail itself for any error but a full disk. Nothing of w is buffered yet, so the host can repeat
	// a write that a full disk has refused. A write without records needs no space, so a replica can still vote then.
	recordBytes := writeBytes(w) + latestBytes(w)
	if recordBytes > 0 {
		if err := l.reserve(len(l.content) + recordBytes); err != nil {
			return err
		}
	}

	// If w publishes a newer snapshot, or brings the last chunk of one, newSnapshot is that one, and its file is durable.
	// Otherwise it is nil. appendSnapshot also notes it in l.order, which must know it to accept a reset or compaction up to it.
	newSnapshot, err := l.appendSnapshot(w)
	if err != nil {
		return err
	}

	// Take refuses a write that does not continue the earlier ones. That leaves at most a snapshot file that no record names,
	// and replica.Storage forbids the caller to append again.
	if err := l.order.Take(w); err != nil {
		return err
	}

	if newSnapshot != nil {
		l.content = appendLatest(l.content, newSnapshot)
	}
	l.content = appendWrite(slices.Grow(l.content, recordBytes), w)
	if err := l.applyWrite(w, newSnapshot); err != nil {
		return l.fail(err)
	}

	// A write may also ask to read entries back. Unless the host has deferred that read, it happens here.
	if w.Fetch != nil && !w.Fetch.Deferred {
		read := l.PrepareFetch(w.Fetch)
		read()
	}

	// Remove the files that have become obsolete, such as those that trimBacklog has not kept for recycling.
	l.removeDiscarded()
	return nil
}

// applyWrite does the rest of a valid write whose records are buffered. newSnapshot is the snapshot that they name, or nil.
func (l *Log) applyWrite(w *replica.Write, newSnapshot *stored) error {
	if w.HardStateSet {
		if err := l.setHardState(&w.HardState); err != nil {
			return err
		}
	}

	// l.image is the log in memory. The entries will be in the next frame, which is where a fetch has to look for them.
	l.image.index.at = location{l.next.segment, l.offset}
	l.image.index.shift = l.shift
	l.image.apply(w, newSnapshot)
	if len(l.content) >= threshold.Bytes(l.shift, gatherMax) {
		if err := l.writeBuffered(); err != nil {
			return err
		}
	}

	for i := range w.Released {
		l.release(&w.Released[i])
	}
	return nil
}

// isFrameDue reports whether records or a commit index wait for a frame.
func (l *Log) isFrameDue() bool { return len(l.content) > 0 || l.commitChanged }

// writeBuffered writes the buffered records and the commit index as one frame, if one is due. It does not sync.
func (l *Log) writeBuffered() error {
	if !l.isFrameDue() {
		return nil
	}

	err := l.writeFrame(l.content)
	l.content = nil
	l.commitChanged = false

	// The next records are gathered in frameBuffer, right after the space for a header. appendFrame notices that they are in
	// place, and saves the copy. Any other frame would overwrite them, so see the condition of writeFrame.
	if cap(l.frameBuffer) > frameHeaderBytes {
		l.content = l.frameBuffer[frameHeaderBytes:frameHeaderBytes]
	}
	return err
}

// writeFrame writes the next frame, without a sync. The caller has reserved the space and applied content to the image.
//
// content must be the buffer, or else the buffer must be empty. That holds for the other callers: a change of segment writes the
// buffer first, and recovery buffers nothing.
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
	l.frameBuffer = l.keepSmall(l.frameBuffer)

	// appendFrame has set header.check, this header's checksum. The next header repeats it, so that a frame from before a
	// crash cannot continue newer ones.
	header.number++
	header.before = header.check
	return nil
}

// keepSmall returns b, empty, unless it is so large that its memory should not be kept.
func (l *Log) keepSmall(b []byte) []byte {
	if cap(b) > 4*threshold.Bytes(l.shift, gatherMax) {
		return nil
	}
	return b[:0]
}
