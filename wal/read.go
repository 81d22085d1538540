package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// lostPart says from where on a log cannot be read, although it was durable.
type lostPart struct {
	segment uint64
	at      int      // zero: nothing of the segment is left
	later   []uint64 // the segments after it
}

// rewrite is a segment in which something was rebuilt, and its contents now.
type rewrite struct {
	segment uint64
	data    []byte
}

// readLog reads the segments up to the first damage.
func (l *Log) readLog(names []string) (*lostPart, error) {
	for n := l.state.firstSegment; n <= l.state.segments; n++ {
		data, err := readAll(l.dir, segmentName(n))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		what := "the segment is missing"
		l.offset = 0
		if err == nil {
			data, what = l.readSegment(n, data)
			l.written += l.offset
		}
		l.size, l.lastData = int64(len(data)), data
		if what == "" {
			continue
		}
		at := int(l.offset)
		later := l.segmentsAfter(n, names)
		missing, err := l.promised(n, data, at, later)
		if err != nil {
			return nil, err
		}
		kind := replica.RepairMissing
		if missing.Term == core.TermUnknown {
			kind = replica.RepairTail
		}
		l.miss(missing, replica.Repair{Kind: kind, File: segmentName(n), Offset: int64(at), What: what})
		// What was committed later may have taken the place of what the log ends with now.
		l.state.hard.Commit = min(l.state.hard.Commit, l.next.commit)
		return &lostPart{n, at, later}, nil
	}
	return nil, nil
}

// readSegment reads the frames of a segment up to the first that cannot be read, or rebuilt. It returns the contents with
// what was rebuilt, and what is wrong with that frame if it was durable, or "".
func (l *Log) readSegment(n uint64, data []byte) ([]byte, string) {
	at, rebuilt := 0, false
	for !l.image.ended || at == 0 {
		content, changed := l.frameAt(n, data, at)
		if content == nil && l.nothingAt(data, at) {
			break
		}
		if content == nil || changed {
			// What was read belongs to the file, and to the entries before.
			if !rebuilt {
				data = bytes.Clone(data)
			}
			if content, changed = l.rebuildFrame(n, data, at); content == nil {
				break
			}
		}
		if changed {
			rebuilt = true
			l.mended(replica.RepairSector, segmentName(n), at, "a block was rebuilt")
		}
		f, _ := readFrame(data[at:], l.state.life, n, uint64(at))
		if what := l.image.replay(content, at == 0); what != "" {
			l.offset = int64(at)
			return data, what
		}
		if int64(len(data)) != l.image.size {
			return data, fmt.Sprintf("it has %d bytes, and had %d", len(data), l.image.size)
		}
		if at == 0 {
			l.noteStart(n)
		}
		if f.ballot == l.state.ballot {
			l.state.hard.Commit = f.commit
		}
		l.next = f
		l.next.number++
		l.next.before = f.check
		at += frameBytes(len(content), l.block)
		l.offset = int64(at)
	}
	if rebuilt {
		l.rewrite = append(l.rewrite, rewrite{n, data})
	}
	switch {
	case at == 0:
		return data, "the segment does not begin"
	case l.image.ended:
		return data, ""
	case n < l.state.segments:
		return data, "a frame cannot be read, and later segments follow"
	case l.state.durable >= l.next.number:
		return data, fmt.Sprintf("frame %d cannot be read, but %d was durable", l.next.number, l.state.durable)
	case l.lacksCommitted():
		return data, fmt.Sprintf("the log ends at %d, but %d was durable", l.image.last().Index, l.state.hard.Commit)
	}
	for f := range l.headersFrom(n, data, at+l.block) {
		if f.durable >= l.next.number {
			return data, fmt.Sprintf("frame %d cannot be read, but a later one says that %d was durable", l.next.number, f.durable)
		}
		l.leftOver = true
	}
	// What is left of another segment in the same file is no write that was cut short.
	if f, _ := readFrame(data[at:], l.state.life, n, uint64(at)); f.segment == n && f.life == l.state.life {
		l.mended(replica.RepairTorn, segmentName(n), at, "the last write was cut short")
	}
	return data, ""
}

// nothingAt reports whether there is surely no frame at an offset: one damaged block would leave its header or its parity. All
// between these may be zeros.
func (l *Log) nothingAt(data []byte, at int) bool {
	return at+2*l.block > len(data) || isZero(data[at:])
}

// frameAt returns the content of the next frame, and whether its parity is damaged. It returns nil if there is
// no such frame, or if it cannot be read as it is.
func (l *Log) frameAt(n uint64, data []byte, at int) (content []byte, damaged bool) {
	if _, ok := l.headerAt(n, data, at); !ok {
		return nil, false
	}
	if content = l.contentAt(data, at); content == nil {
		return nil, false
	}
	whole := frameBytes(len(content), l.block)
	if whole > len(data)-at {
		return nil, false
	}
	sum := data[at : at+l.block]
	if whole > 2*l.block {
		l.bytes = appendParity(l.bytes[:0], data[at:at+whole-l.block], l.block)
		sum = l.bytes
	}
	return content, !bytes.Equal(sum, data[at+whole-l.block:at+whole])
}

// rebuildFrame does what frameAt does, and rebuilds the frame in data if one of its blocks is damaged.
func (l *Log) rebuildFrame(n uint64, data []byte, at int) (content []byte, rebuilt bool) {
	content, damaged := l.frameAt(n, data, at)
	switch {
	case damaged:
		end := at + frameBytes(len(content), l.block) - l.block
		copy(data[end:], appendParity(nil, data[at:end], l.block))
	case at >= len(data) || !l.repair(n, data, at):
		return nil, false
	}
	content, _ = l.frameAt(n, data, at)
	return content, content != nil
}

// promised names the last entry that was acknowledged, as far as that can be told, if the frame at an offset
// of segment n was durable and cannot be read. Zero: nothing that was durable is missing.
func (l *Log) promised(n uint64, data []byte, at int, later []uint64) (core.EntryID, error) {
	s := &l.state
	latest, seen := frame{}, false // seen: the last segment is there up to its end
	look := func(k uint64, data []byte, at int) {
		seen = k == s.segments && hasItsSize(data, s.life, k)
		for f := range l.headersFrom(k, data, at) {
			if f.number > latest.number {
				latest = f
			}
		}
	}
	look(n, data, at)
	for _, k := range later {
		data, err := readAll(l.dir, segmentName(k))
		if inaccessible(err) {
			return core.EntryID{}, err
		}
		look(k, data, 0)
	}
	switch {
	case s.durable < max(l.next.number, 1) && latest.number == 0 && !l.lacksCommitted():
		return core.EntryID{}, nil
	case s.phase == phaseClosed && s.durable >= latest.number:
		return s.last, nil
	case s.durable > latest.number || latest.number == 0 || !seen:
		return core.EntryID{Term: core.TermUnknown}, nil
	}
	return latest.last, nil
}

// lacksCommitted reports whether neither the log, as far as it was read, nor the latest snapshot reaches the commit index. That one never lies
// beyond what is durable (core.HardState).
func (l *Log) lacksCommitted() bool {
	return l.state.hard.Commit > max(l.image.last().Index, l.image.latest.Index)
}

// segmentsAfter returns the segments after n that there are, of those that there must be.
func (l *Log) segmentsAfter(n uint64, names []string) (list []uint64) {
	for _, name := range names {
		if k, ok := segmentNumber(name); ok && k > n && k <= l.state.segments {
			list = append(list, k)
		}
	}
	return list
}

// hasItsSize reports whether segment n is as long as its first record says.
func hasItsSize(data []byte, life Life, n uint64) bool {
	_, ok := readFrame(data, life, n, 0)
	return ok && len(data) >= vfs.SectorBytes && sizeIn(data[frameHeaderBytes:]) == int64(len(data))
}

// readAll returns the contents of a file, for reading only.
func readAll(dir vfs.Dir, name string) ([]byte, error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return contents(f, name)
}

// fileBytesMax bounds the files that are read as a whole: a segment has the size of Options.SegmentBytes or that of a
// frame, and both are at most 4 GiB.
const fileBytesMax = 5 << 30

func contents(f vfs.File, name string) ([]byte, error) {
	if size, err := f.Size(); err == nil && size > fileBytesMax {
		return nil, &DamageError{name, 0, fmt.Sprintf("it has %d bytes, as no file of a log", size), "move it out of the directory; then it counts as missing"}
	}
	return vfs.Contents(f)
}
