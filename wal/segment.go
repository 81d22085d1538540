package wal

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// segmentStart records where the log ended when a segment was started.
type segmentStart struct {
	segment uint64
	last    position
	bytes   int64 // the size of the segment
}

// noteStart records the start of segment n. If the log has been truncated since an earlier segment started, that
// segment's position is lowered too, because the entries after it are gone.
func (l *Log) noteStart(n uint64, bytes int64) {
	last := l.image.last()
	for i := len(l.starts) - 1; i >= 0 && l.starts[i].last.Index > last.Index; i-- {
		l.starts[i].last = last
	}
	l.starts = append(l.starts, segmentStart{n, last, bytes})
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

// newName is the temporary name of a file that is being prepared.
const newName = "log-new"

// fits reports whether the segment has space for a frame with that much content and for its closing frame.
func (l *Log) fits(content int) bool {
	return !l.image.ended && l.offset+int64(frameBytes(content, l.block)+frameBytes(1, l.block)) <= l.size
}

// reserve ensures that the segment has space for a frame with that much content and for its closing frame, and rotates
// to a new segment if necessary. content includes what is already buffered. If the disk is full, reserve returns
// replica.ErrFull and changes nothing.
func (l *Log) reserve(content int) error {
	if l.fits(content) {
		return nil
	}
	return l.rotate(content, l.prepare)
}

// rotate is reserve for content that does not fit. prepare provides the file: it is Log.prepare, or during Open
// recovery.prepareSegment.
func (l *Log) rotate(content int, prepare func(size int64) (vfs.File, string, error)) error {
	need := l.firstFrameBytes() + frameBytes(content, l.block) + frameBytes(1, l.block)
	size := l.segmentBytes(need)
	f, name, err := prepare(size)
	if errors.Is(err, vfs.ErrFull) && l.opened && l.holdsSpace() {
		err = l.giveUpSpace()
		if err != nil {
			return l.fail(err)
		}
		f, name, err = prepare(size)
	}
	if errors.Is(err, vfs.ErrFull) {
		return fmt.Errorf("%w: no space for another segment of the log: %w", replica.ErrFull, err)
	}
	if err == nil {
		err = l.writeBuffered()
	}
	if err == nil {
		err = l.roll(f, name, size)
	}
	if err != nil && f != nil {
		_ = f.Close() // it may not have become the segment
	}
	return l.fail(err)
}

// firstFrameBytes returns the size of the frame with which a new segment would begin.
func (l *Log) firstFrameBytes() int {
	return frameBytes(len(appendBegin(nil, 0, l.image.last(), &l.image.latest)), l.block)
}

// holdsSpace reports whether giveUpSpace can free any.
func (l *Log) holdsSpace() bool {
	defer l.guard()()
	return len(l.shared.obsolete) > 0 || len(l.backlog.segments) > 0 || l.beginsCompacted()
}

// beginsCompacted reports whether all entries of the first segment are compacted.
func (l *Log) beginsCompacted() bool {
	return len(l.starts) > 1 && l.starts[1].last.Index <= l.image.base.Index
}

// giveUpSpace frees the compacted segments and the backlog, and removes the obsolete files.
func (l *Log) giveUpSpace() error {
	l.backlog.bytesMax = 0
	l.trimBacklog()
	if l.beginsCompacted() {
		err := l.syncFiles()
		if err == nil {
			err = l.dropCompacted()
		}
		if err != nil {
			return err
		}
	}

	_ = l.RemoveObsolete() // the disk then stays full
	return nil
}

// segmentBytes returns the size of a segment that can hold need bytes, in whole blocks.
func (l *Log) segmentBytes(need int) int64 {
	block := int64(l.block)
	return (max(l.usualSegmentBytes(), int64(need)) + block - 1) / block * block
}

// prepare returns a recycled or new file for the next segment, and its current name. The file is preallocated, so later
// syncs are cheaper and cannot run out of space.
func (l *Log) prepare(size int64) (f vfs.File, name string, err error) {
	if f, err = l.takeNextSegment(size); f != nil || err != nil {
		return f, newName, err
	}
	for len(l.free) > 0 {
		name = segmentName(l.free[0].number)
		l.free = l.free[1:]
		f = l.recycle(name, size)
		if f != nil {
			return f, name, nil
		}
		l.discard(name)
	}

	l.removeDiscarded()
	f, err = preallocate(l.dir, nil, 0, size)
	return f, newName, err
}

// recycle opens a free segment. It returns nil if that has another size or cannot be opened, since a new file will do.
func (l *Log) recycle(name string, size int64) vfs.File {
	f, err := l.dir.Open(name)
	if err != nil {
		return nil
	}

	n, err := f.Size()
	if err != nil || n != size {
		_ = f.Close() // nothing was written
		return nil
	}
	return f
}

// roll closes the current segment and starts the next one in a prepared file.
func (l *Log) roll(f vfs.File, name string, size int64) error {
	if !l.image.ended {
		if err := l.writeFrame([]byte{byte(recordEnd)}); err != nil {
			return err
		}
	}
	if err := l.syncSegment(); err != nil {
		return err
	}
	if err := l.segment.Close(); err != nil {
		return err
	}
	l.skipped += l.size - l.offset
	if err := l.begin(f, name, size, l.meta.lastSegment+1); err != nil {
		return err
	}
	return l.dropCompacted()
}

// dropCompacted records the current segment in the meta, and removes the segments whose entries are all compacted away
// from the log.
func (l *Log) dropCompacted() error {
	for l.beginsCompacted() {
		l.backlog.add(l.starts[0].segment, l.starts[1].last.Index, l.starts[0].bytes)
		l.starts = l.starts[1:]
	}
	old := l.meta.firstSegment
	l.meta.firstSegment, l.meta.lastSegment = l.starts[0].segment, l.next.segment
	if err := l.writeMeta(); err != nil {
		return err
	}
	l.peak = max(l.peak, int(l.meta.lastSegment-old))
	l.trimBacklog()
	return nil
}

// Trim syncs the log, and returns the space of all segments that it no longer needs to the file system. Otherwise they
// are kept for reuse, which makes later writes cheaper. It also removes a partly received snapshot whose entries are committed.
// An error has the same consequences as one from Sync.
func (l *Log) Trim() error {
	if err := l.syncAndCleanUp(); err != nil {
		return err
	}
	err := errors.Join(l.dropCompacted(), l.dropNextSegment())
	if err != nil {
		return l.fail(err)
	}

	for _, f := range l.free {
		l.discard(segmentName(f.number))
	}
	l.free = nil
	l.peak = 0

	// The replica has caught up from a log instead, and takes no further chunk of this snapshot.
	if l.incoming != nil && l.incoming.Index <= l.next.commit {
		l.drop(&l.incoming.to)
		l.incoming = nil
	}
	l.removeDiscarded()
	return nil
}

// freeSegment is one that the log no longer needs, and can recycle.
type freeSegment struct {
	number uint64
	bytes  int64
}

// setFree keeps an obsolete segment for recycling. Its blocks are already allocated, and its old frames are harmless
// because they carry another segment number. The free list holds at most one more file than the peak number in use.
func (l *Log) setFree(n uint64, bytes int64) {
	release := l.guard()
	l.shared.keptFrom = max(l.shared.keptFrom, n+1)
	release()

	if len(l.free) > l.peak {
		l.discard(segmentName(n))
		return
	}
	l.free = append(l.free, freeSegment{n, bytes})
}

// sizeOfFree returns the size of a free segment that recovery has found. It is larger than usual if it has held a large
// write, or Options.SegmentBytes was. Only Usage relies on the result, so the usual size will do after an error.
func (l *Log) sizeOfFree(name string) int64 {
	f, err := l.dir.Open(name)
	if err != nil {
		return l.segmentBytes(0)
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil {
		return l.segmentBytes(0)
	}
	return size
}

// begin writes the first frame of a prepared file and renames it to segment n.
func (l *Log) begin(f vfs.File, name string, size int64, n uint64) error {
	l.segment, l.size, l.offset, l.next.segment, l.image.ended = f, size, 0, n, false
	l.prealloc.err = nil
	l.noteStart(n, size)
	if err := l.writeFrame(appendBegin(nil, size, l.image.last(), &l.image.latest)); err != nil {
		return err
	}
	if err := l.syncSegment(); err != nil {
		return err
	}
	if err := l.dir.Rename(name, segmentName(n)); err != nil {
		return err
	}
	return l.dir.Sync()
}
