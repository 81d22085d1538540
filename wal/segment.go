package wal

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// start is where the log ends as a segment begins.
type start struct {
	segment uint64
	last    position
}

// noteStart notes that segment n begins. If the log has become shorter since an earlier one began, that one is needed for no longer than this
// one: what came after is cut off.
func (l *Log) noteStart(n uint64) {
	last := l.image.last()
	for i := len(l.starts) - 1; i >= 0 && l.starts[i].last.Index > last.Index; i-- {
		l.starts[i].last = last
	}
	l.starts = append(l.starts, start{n, last})
}

func segmentName(n uint64) string {
	return "log-" + hex.EncodeToString(binary.BigEndian.AppendUint64(nil, n))
}

// segmentNumber returns the number in the name of a segment.
func segmentNumber(name string) (uint64, bool) {
	text, ok := strings.CutPrefix(name, "log-")
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 16, 64)
	return n, err == nil && segmentName(n) == name
}

// newName is a file that is to become a segment.
const newName = "log-new"

// fits reports whether there is room in the segment for a frame with that much content, and for the last frame.
func (l *Log) fits(content int) bool {
	return !l.image.ended && l.offset+int64(frameBytes(content, l.block)+frameBytes(1, l.block)) <= l.size
}

// room makes sure that a frame with that much content, with what is gathered already, fits into the segment, together
// with the last frame of the segment. If that takes another segment and the disk is full, it returns replica.ErrFull, and
// nothing has changed.
func (l *Log) room(content int) error {
	if l.fits(content) {
		return nil
	}
	need := frameBytes(content, l.block) + frameBytes(1, l.block) + frameBytes(len(appendBegin(nil, 0, l.image.last(), &l.image.latest)), l.block)
	size := l.segmentBytes(need)
	f, name, err := l.prepare(size)
	if errors.Is(err, vfs.ErrFull) {
		return fmt.Errorf("%w: no room for another segment of the log: %w", replica.ErrFull, err)
	}
	if err == nil {
		err = l.flush()
	}
	if err == nil {
		err = l.roll(f, name, size)
	}
	if err != nil && f != nil {
		_ = f.Close() // it may not have become the segment
	}
	return l.fail(err)
}

// segmentBytes returns the size of a segment with room for need bytes, in whole blocks.
func (l *Log) segmentBytes(need int) int64 {
	block := int64(l.block)
	return (max(l.options.SegmentBytes, int64(need)) + block - 1) / block * block
}

// prepare returns a file for a new segment, and its name so far. All its blocks are written already, so that
// a sync has less to do, and finds room.
func (l *Log) prepare(size int64) (f vfs.File, name string, err error) {
	for len(l.free) > 0 {
		name, l.free = segmentName(l.free[0]), l.free[1:]
		if f, err = l.dir.Open(name); err != nil {
			return nil, "", err
		}
		if n, err := f.Size(); err == nil && n == size {
			return f, name, nil
		}
		if err := errors.Join(f.Close(), l.dir.Remove(name)); err != nil {
			return nil, "", err
		}
	}
	if err = l.dir.Remove(newName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, "", err
	}
	if f, err = l.dir.Create(newName); err != nil {
		return nil, "", err
	}
	if err = f.Fill(size); err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, "", errors.Join(err, f.Close(), l.dir.Remove(newName))
	}
	return f, newName, nil
}

// roll ends the segment, and begins the next in a prepared file.
func (l *Log) roll(f vfs.File, name string, size int64) error {
	if !l.image.ended {
		if err := l.writeFrame([]byte{byte(recordEnd)}); err != nil {
			return err
		}
	}
	if err := l.syncLog(); err != nil {
		return err
	}
	if err := l.segment.Close(); err != nil {
		return err
	}
	if err := l.begin(f, name, size, l.state.segments+1); err != nil {
		return err
	}
	// Segments whose entries are all compacted away are not needed any more.
	for len(l.starts) > 1 && l.starts[1].last.Index <= l.image.base.Index {
		l.starts = l.starts[1:]
	}
	old := l.state.firstSegment
	l.state.firstSegment, l.state.segments = l.starts[0].segment, l.next.segment
	if err := l.writeState(); err != nil {
		return err
	}
	l.peak = max(l.peak, int(l.state.segments-old))
	for ; old < l.state.firstSegment; old++ {
		if err := l.setFree(old); err != nil {
			return err
		}
	}
	return nil
}

// setFree keeps a segment that is not needed any more, to become one of the next: its blocks are written, and
// what it holds names another segment. There is at most one more of them than there were in use at once.
func (l *Log) setFree(n uint64) error {
	if len(l.free) > l.peak {
		return l.dir.Remove(segmentName(n))
	}
	l.free = append(l.free, n)
	return nil
}

// begin makes a prepared file, which has another name so far, segment number n.
func (l *Log) begin(f vfs.File, name string, size int64, n uint64) error {
	l.segment, l.size, l.offset, l.next.segment, l.image.ended = f, size, 0, n, false
	l.noteStart(n)
	if err := l.writeFrame(appendBegin(nil, size, l.image.last(), &l.image.latest)); err != nil {
		return err
	}
	if err := l.syncLog(); err != nil {
		return err
	}
	if err := l.dir.Rename(name, segmentName(n)); err != nil {
		return err
	}
	return l.dir.Sync()
}
