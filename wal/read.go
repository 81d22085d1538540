package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// lostPart is the point from which durable parts of the log are unreadable.
type lostPart struct {
	segment uint64
	at      int      // zero: nothing of the segment is left
	later   []uint64 // the segments after it
}

// rewrite is a segment with rebuilt blocks, and its repaired contents.
type rewrite struct {
	segment uint64
	data    []byte
}

// readLog reads the segments up to the first corruption that cannot be repaired.
func (l *Log) readLog(names []string) (*lostPart, error) {
	for n := l.state.firstSegment; n <= l.state.segments; n++ {
		data, bad, err := readBlocks(l.dir, segmentName(n), l.block)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		what := "the segment is missing"
		l.offset = 0
		l.badBlocks = bad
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
		missing, err := l.lastAcknowledged(n, data, at, later)
		if err != nil {
			return nil, err
		}
		kind := replica.RepairMissing
		if missing.Term == core.TermUnknown {
			kind = replica.RepairTail
		}
		l.markMissing(missing, replica.Repair{Kind: kind, File: segmentName(n), Offset: int64(at), What: what})
		// Entries that were committed later may have replaced the current end of the log.
		l.state.hard.Commit = min(l.state.hard.Commit, l.next.commit)
		return &lostPart{n, at, later}, nil
	}
	return nil, nil
}

// readSegment reads the frames of a segment up to the first one that can be neither read nor rebuilt. It returns the
// repaired contents and, if that frame counts as durable, a description of the problem.
func (l *Log) readSegment(n uint64, data []byte) ([]byte, string) {
	at, rebuilt := 0, false
	for !l.image.ended || at == 0 {
		content, changed := l.frameAt(n, data, at)
		if content == nil && l.nothingAt(data, at) {
			break
		}
		if content == nil || changed {
			// Copy before repairing: data aliases the file and the entries read so far.
			if !rebuilt {
				data = bytes.Clone(data)
			}
			if content, changed = l.rebuildFrame(n, data, at); content == nil {
				break
			}
		}
		if changed {
			rebuilt = true
			l.noteRepair(replica.RepairSector, segmentName(n), at, "a block was rebuilt")
		}
		f, _ := readFrame(data[at:], l.state.life, n, uint64(at))
		l.image.index.at = location{n, int64(at)}
		if l.options.LoadBytes != 0 { // the entries would keep the segment in memory, which may be mostly padding
			content = bytes.Clone(content)
		}
		if what := l.image.replay(content, at == 0); what != "" {
			l.offset = int64(at)
			return data, what
		}
		if int64(len(data)) != l.image.size {
			return data, fmt.Sprintf("it has %d bytes, and had %d", len(data), l.image.size)
		}
		if at == 0 {
			l.noteStart(n, l.image.size)
		}
		l.image.evict(cmp.Or(l.options.LoadBytes, ^uint64(0)), f.commit)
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
		return data, "the first frame of the segment cannot be read"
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
	if l.hidesFrame(n, data, l.badBlocks, at) {
		return data, fmt.Sprintf("the disk fails to read several blocks where frame %d may have been durable", l.next.number)
	}
	if len(l.badBlocks) > 0 && l.state.phase != phaseClosed {
		l.leftOver = true // they may hold frames, and become readable again
	}
	// The remains of an older segment in a recycled file are not a torn write.
	remains, _ := readFrame(data[at:], l.state.life, n, uint64(at))
	if f, found := l.nextHeader(n, data, at); found && int(f.offset) == at {
		remains = f
	}
	if remains.segment == n && remains.life == l.state.life {
		l.noteRepair(replica.RepairTorn, segmentName(n), at, "the last write was cut short")
	}
	return data, ""
}

// nothingAt reports whether there is certainly no frame at an offset. A single corrupt block would leave either the
// header or the parity block, but everything between them may be zeros.
func (l *Log) nothingAt(data []byte, at int) bool {
	return at+2*l.block > len(data) || isZero(data[at:])
}

// frameAt returns the content of the next frame, and whether its parity block is corrupt. It returns nil if there is no
// such frame or it cannot be read without repair.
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

// rebuildFrame is like frameAt, but repairs the frame in data if one of its blocks is corrupt.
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

// lastAcknowledged returns the last entry that may have been acknowledged, given that the frame at an offset of segment
// n is unreadable. The term is core.TermUnknown if the entry cannot be determined. The result is zero if nothing
// durable is missing.
func (l *Log) lastAcknowledged(n uint64, data []byte, at int, later []uint64) (core.EntryID, error) {
	s := &l.state
	latest, seen := frame{}, false // seen: the last segment exists and has its full size
	hidden := false                // read errors may hide a frame after the latest one
	look := func(k uint64, data []byte, bad []int, at int) {
		end := at
		seen = k == s.segments && hasItsSize(data, s.life, k)
		for f := range l.headersFrom(k, data, at) {
			if f.number > latest.number {
				latest = f
				end = int(f.offset) + frameBytes(int(f.length), l.block)
			}
		}
		hidden = l.hidesFrame(k, data, bad, end)
	}
	look(n, data, l.badBlocks, at)
	for _, k := range later {
		data, bad, err := readBlocks(l.dir, segmentName(k), l.block)
		if inaccessible(err) {
			return core.EntryID{}, err
		}
		look(k, data, bad, 0)
	}
	switch {
	case hidden:
		return core.EntryID{Term: core.TermUnknown}, nil
	case s.durable < max(l.next.number, 1) && latest.number == 0 && !l.lacksCommitted():
		return core.EntryID{}, nil
	case s.phase == phaseClosed && s.durable >= latest.number:
		return s.last, nil
	case s.durable > latest.number || latest.number == 0 || !seen:
		return core.EntryID{Term: core.TermUnknown}, nil
	}
	return latest.last, nil
}

// lacksCommitted reports whether neither the log read so far nor the latest snapshot reaches the commit index. The
// stored commit index never exceeds what is durable; see core.HardState.
func (l *Log) lacksCommitted() bool {
	return l.state.hard.Commit > max(l.image.last().Index, l.image.latest.Index)
}

// segmentsAfter returns the segments after n that both exist and belong to the log.
func (l *Log) segmentsAfter(n uint64, names []string) (list []uint64) {
	for _, name := range names {
		if k, ok := segmentNumber(name); ok && k > n && k <= l.state.segments {
			list = append(list, k)
		}
	}
	return list
}

// hasItsSize reports whether segment n has the size stored in its first record.
func hasItsSize(data []byte, life Life, n uint64) bool {
	_, ok := readFrame(data, life, n, 0)
	return ok && len(data) >= vfs.SectorBytes && sizeIn(data[frameHeaderBytes:]) == int64(len(data))
}

// readAll returns the contents of a file, with zeros for what cannot be read. The caller must not modify them.
func readAll(dir vfs.Dir, name string) ([]byte, error) {
	data, _, err := readBlocks(dir, name, pageBytes)
	return data, err
}

// readBlocks is like readAll, but also returns the offsets of the blocks with read errors.
func readBlocks(dir vfs.Dir, name string, block int) (data []byte, bad []int, err error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	return salvage(f, name, block)
}

// contents is readAll for an open file.
func contents(f vfs.File, name string) ([]byte, error) {
	data, _, err := salvage(f, name, pageBytes)
	return data, err
}
