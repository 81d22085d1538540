package wal

import "github.com/seaworthy-raft/seaworthy/core"

// backlog holds segments that are compacted, but whose entries a leader's peers still need; see replica.Write.Keep. They
// precede the first segment in the meta, so they are not part of the log: recovery neither reads nor keeps them, and
// their corruption costs a peer only a snapshot.
type backlog struct {
	first    core.Index // zero: nothing is needed
	bytesMax uint64
	segments []backlogSegment // consecutive, oldest first
	bytes    uint64
}

type backlogSegment struct {
	number uint64
	last   core.Index // it holds no later entry
	bytes  uint64
}

func (b *backlog) add(number uint64, last core.Index, bytes int64) {
	b.segments = append(b.segments, backlogSegment{number, last, uint64(bytes)})
	b.bytes += uint64(bytes)
}

// needs reports whether a segment that holds no entry after last is needed.
func (b *backlog) needs(last core.Index) bool { return b.first != 0 && last >= b.first }

// trimBacklog frees the oldest segments of the backlog while they are not needed or exceed its limit. The meta that
// excludes them must be durable.
func (l *Log) trimBacklog() {
	b := &l.backlog
	for len(b.segments) > 0 {
		s := b.segments[0]
		if b.needs(s.last) && b.bytes <= b.bytesMax {
			break
		}
		b.segments = b.segments[1:]
		b.bytes -= s.bytes
		l.image.index.dropSegment(s.number)
		l.setFree(s.number, int64(s.bytes))
	}
}
