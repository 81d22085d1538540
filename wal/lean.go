package wal

import "github.com/seaworthy-raft/seaworthy/internal/host/threshold"

// A log with a journal is one of many on its host, and most of those are small or idle. With segments of 16 MiB, a thousand
// empty logs would take 16 GiB. Such a log therefore begins with a small segment, and keeps little more disk space and memory
// in advance than its share: a number of bytes that the journal allows each log. None of this affects what is durable.
//
// With a share of 2 MiB, its segments have 64 KiB, 256 KiB, 1 MiB, 2 MiB, 2 MiB and so on.

const (
	// firstSegmentBytes is the size of the first segment of a log with a journal, however small its share is.
	firstSegmentBytes = 64 << 10
	// segmentGrowth is the factor from one segment's size to the next, until they reach the share.
	segmentGrowth = 4

	// leanBytes is the share below which a log is lean: it does not preallocate the next segment in the background, and keeps
	// no compression buffers or open files from one snapshot to the next.
	leanBytes = 8 << 20
	// buffersPerShare limits each buffer that a lean log keeps after a sync of its own files to that fraction of its share.
	buffersPerShare = 8
)

// usualSegmentBytes returns the size of the next segment, unless a large write needs more.
func (l *Log) usualSegmentBytes() int64 {
	if l.journal == nil {
		return l.options.SegmentBytes
	}

	grown := min(segmentGrowth*l.size, l.journal.ShareBytes())
	return min(l.options.SegmentBytes, max(grown, threshold.Bytes[int64](l.shift, firstSegmentBytes)))
}

// isLean reports whether the log's share is below leanBytes. Any goroutine may call it.
func (l *Log) isLean() bool { return l.journal != nil && l.journal.ShareBytes() < leanBytes }

// shed frees the large buffers of a lean log, and its codec unless it is receiving a snapshot. No records may be buffered.
func (l *Log) shed() {
	if !l.isLean() {
		return
	}

	// One buffer may lie within the other, so both must go.
	largest := max(cap(l.content), cap(l.frameBuffer))
	if int64(largest) > l.journal.ShareBytes()/buffersPerShare {
		l.content = nil
		l.frameBuffer = nil
	}
	if l.incoming == nil {
		l.receiving = codec{}
	}
}
