package wal

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Usage describes the disk space of a log, in bytes.
type Usage struct {
	// Written is the result of Log.Written plus Skipped, the unused ends of the segments that were closed since Open.
	Written, Skipped int64
	// SegmentsBytes is the size of all segments. Trim would return SpareBytes of that, and BacklogBytes are kept for
	// replica.Write.Keep.
	SegmentsBytes, SpareBytes, BacklogBytes int64
	// SnapshotBytes is the size of the data in the latest snapshot's file, which may be compressed.
	SnapshotBytes int64
	// NextBytes is the size of the next segment, of which UnallocatedBytes still need space.
	NextBytes, UnallocatedBytes int64
	// Preallocating is set while that runs in the background.
	Preallocating bool
	// Full is set if the latest attempt to preallocate the next segment has lacked space. A Sync without writes tries again.
	Full bool
	// Discarded counts the files that have become obsolete since Open; see Options.DefersRemoval.
	Discarded uint64
	// Unmarked is set while Log.Mark has something to record; see Options.DefersMark.
	Unmarked bool
}

// Usage returns the log's use of the disk. It is valid after Open, and does not wait for the disk.
func (l *Log) Usage() Usage {
	l.pollPiece()
	u := Usage{
		Written:       l.written + l.skipped,
		Skipped:       l.skipped,
		BacklogBytes:  int64(l.backlog.bytes),
		SnapshotBytes: l.snapshotBytes,
		NextBytes:     l.segmentBytes(0),
		Discarded:     l.discarded,
		Unmarked:      l.isUnmarked(),
	}

	for _, f := range l.free {
		u.SpareBytes += f.bytes
	}
	u.SegmentsBytes = u.SpareBytes + u.BacklogBytes
	for i, s := range l.starts {
		u.SegmentsBytes += s.bytes
		if i+1 == len(l.starts) || l.starts[i+1].last.Index > l.image.base.Index {
			continue
		}
		// The segment is compacted, and leaves the log when the next one begins.
		if l.backlog.needs(l.starts[i+1].last.Index) {
			u.BacklogBytes += s.bytes
		} else {
			u.SpareBytes += s.bytes
		}
	}

	if l.prealloc.nextSegment != nil {
		u.SegmentsBytes += l.prealloc.nextSegment.filled
		u.UnallocatedBytes = l.prealloc.nextSegment.size - l.prealloc.nextSegment.filled
		u.Preallocating = l.prealloc.nextSegment.piece != nil
		u.Full = errors.Is(l.prealloc.err, vfs.ErrFull)
	} else if len(l.free) == 0 {
		u.UnallocatedBytes = u.NextBytes
		u.Full = errors.Is(l.prealloc.err, vfs.ErrFull)
	}
	return u
}
