package wal

import (
	"crypto/subtle"
	"encoding/binary"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A segment is a sequence of frames, normally one per sync. Each frame starts in a new block, so no write touches a
// block that holds an earlier frame. A block is the unit that the disk may corrupt at once; see Options.BlockBytes. The
// bytes after the last frame are zeros or, in a recycled file, remains of an older segment.
//
//	 0       4        8      24        32       40       48     56       64        72       80       88     104     112       120     128
//	┌───────┬────────┬──────┬─────────┬────────┬────────┬──────┬────────┬─────────┬────────┬────────┬──────┬───────┬─────────┬───────┬─────────┬──────┬────────┐
//	│ magic │ length │ life │ segment │ offset │ number │ boot │ before │ durable │  seq   │ commit │ last │ block │ content │ check │ content │ zero │ parity │
//	└───────┴────────┴──────┴─────────┴────────┴────────┴──────┴────────┴─────────┴────────┴────────┴──────┴───────┴─────────┴───────┴─────────┴──────┴────────┘
//
//	life      the directory ID, so that the frame is invalid in any other directory
//	segment, offset   the frame's location, so that it is invalid anywhere else
//	number    the frame's sequence number in the whole log, starting at 1
//	before    the check of the previous frame, so that frames of two histories cannot mix
//	durable   the number of the last frame that was durable when this one was written
//	seq       hardStateSeq: identifies the term and vote at that time, which are stored in the meta files
//	commit    the commit index of the latest hard state
//	last      the term and index of the last entry after this frame
//	block     the block size
//	content   the checksum of the content
//	check     the checksum of the preceding header fields
//	parity    the XOR of all other blocks of the frame, from which any one of them can be rebuilt
//
// The content is a sequence of records, which hold the changes of one or more writes in order; see record.go.
const (
	frameMagic       = 0x32666c77 // "wlf2"
	frameHeaderBytes = 128
)

// frame is the header of a frame.
type frame struct {
	life            Life
	segment, offset uint64
	number, boot    uint64
	before          uint64
	durable         uint64
	hardStateSeq    uint64
	commit          core.Index
	last            core.EntryID
	block           uint64
	length          uint32
	content, check  uint64
}

// Life is the ID of a data directory, chosen at random when the directory is initialized. It is stored in the
// directory's log, meta and snapshot files, so that data written in another directory is rejected.
type Life [16]byte

// appendFrame appends f with its content and its parity. It sets length, content and check.
func appendFrame(dst []byte, f *frame, content []byte) []byte {
	le := binary.LittleEndian
	f.length, f.content = uint32(len(content)), digest.Bytes(0, content)
	start, whole := len(dst), frameBytes(len(content), int(f.block))
	dst = slices.Grow(dst, whole)
	dst = le.AppendUint32(dst, frameMagic)
	dst = le.AppendUint32(dst, f.length)
	dst = append(dst, f.life[:]...)
	for _, v := range [...]uint64{f.segment, f.offset, f.number, f.boot, f.before, f.durable, f.hardStateSeq, uint64(f.commit),
		uint64(f.last.Term), uint64(f.last.Index), f.block, f.content} {
		dst = le.AppendUint64(dst, v)
	}
	f.check = digest.Finish(digest.Bytes(frameMagic, dst[start:]))
	dst = le.AppendUint64(dst, f.check)
	end := len(dst) + len(content)
	if room := dst[len(dst):end]; len(room) > 0 && &room[0] != &content[0] { // the log gathers content in place
		copy(room, content)
	}
	dst = dst[:start+whole-int(f.block)]
	clear(dst[end:])
	return appendParity(dst, dst[start:], int(f.block))
}

// appendParity appends the XOR of all blocks of b.
func appendParity(dst, b []byte, block int) []byte {
	dst = append(dst, b[:block]...)
	sum := dst[len(dst)-block:]
	for b = b[block:]; len(b) > 0; b = b[block:] {
		subtle.XORBytes(sum, sum, b[:block])
	}
	return dst
}

// frameBytes returns the length of a frame with the given content length, rounded up to whole blocks and including the
// parity block.
func frameBytes(content, block int) int {
	n := frameHeaderBytes + content
	return (n+block-1)/block*block + block
}

// readFrame decodes the header at the start of b, and reports whether it is intact and was written at this location.
func readFrame(b []byte, life Life, segment, offset uint64) (f frame, ok bool) {
	le := binary.LittleEndian
	if len(b) < frameHeaderBytes || le.Uint32(b) != frameMagic || le.Uint64(b[24:]) != segment || le.Uint64(b[32:]) != offset {
		return frame{}, false
	}
	f.length = le.Uint32(b[4:])
	copy(f.life[:], b[8:])
	v := func(i int) uint64 { return le.Uint64(b[24+8*i:]) }
	f.segment, f.offset, f.number, f.boot, f.before, f.durable, f.hardStateSeq = v(0), v(1), v(2), v(3), v(4), v(5), v(6)
	f.commit, f.last = core.Index(v(7)), core.EntryID{Term: core.Term(v(8)), Index: core.Index(v(9))}
	f.block, f.content, f.check = v(10), v(11), v(12)
	return f, f.life == life && f.check == digest.Finish(digest.Bytes(frameMagic, b[:frameHeaderBytes-8]))
}

// lifeOf returns the directory ID in the header at the start of data, without verifying that header.
func lifeOf(data []byte) (life Life) {
	const lifeOffset = 8 // after magic and length
	if len(data) >= frameHeaderBytes {
		copy(life[:], data[lifeOffset:])
	}
	return life
}

// frameContent returns the length and checksum of the content of the frame at the start of b.
func frameContent(b []byte) (length int, content uint64) {
	return int(binary.LittleEndian.Uint32(b[4:])), binary.LittleEndian.Uint64(b[112:])
}

// The meta occupies one sector. It is stored in two files, and twice in each file, in different blocks. The files are
// written one after the other with a sync in between, so a power loss corrupts at most one of them, and the other
// survives even a bad sector. The first copy with the highest number is current; it may differ from the others in durable and
// lastEntry, which an unsynced mark updates (see mark.go).
//
//	magic life number boot seq term vote commit missing durable lastEntry phase firstSegment lastSegment block [journal] check
//
//	seq            hardStateSeq: uniquely identifies this write of the hard state; see hard_state.go
//	commit         the commit index as of this term and vote; a frame with the same seq has a later one
//	missing        core.HardState.Missing, as term and index
//	durable        the number of a frame that is known to be durable
//	lastEntry      the term and index of the last entry after that frame
//	phase          1: no frame was written after that one; 2: the log was truncated there and has not resumed yet
//	firstSegment   with lastSegment, the range of segments that must exist
//	block          the block size
//	journal        the ID of the journal that may hold the end of the log; see journal.go
//
// Only a meta with a journal has that field and the later magic, so that builds that know no journal refuse just those.
const (
	metaMagic        = 0x32657461747377 // "wstate2"
	metaMagicJournal = 0x33657461747377 // "wstate3"
)

// meta is the record in the files vote-0 and vote-1. meta.go explains how it is written.
type meta struct {
	life         Life
	number       uint64
	boot         core.Boot
	hardStateSeq uint64
	hard         core.HardState
	durable      uint64
	lastEntry    core.EntryID
	phase        phase
	firstSegment uint64
	lastSegment  uint64
	block        uint64
	journal      uint64 // zero: none
}

// phase describes the log after the frame that the meta records as durable.
type phase uint64

const (
	phaseOpen   phase = iota // more frames may follow
	phaseClosed              // the log was closed cleanly after that frame
	phaseCut                 // a recovery has recorded what is missing, and has not finished
)

// encode returns the contents of a meta file, which are two whole blocks: to write a part of a block, the operating system
// must read the rest, and fails if that has a bad sector. encode reuses b if that is large enough.
func (s *meta) encode(b []byte) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(slices.Grow(b[:0], 2*int(s.block)), metaMagic)
	b = append(b, s.life[:]...)
	h := &s.hard
	for _, v := range [...]uint64{s.number, uint64(s.boot), s.hardStateSeq, uint64(h.Term), uint64(h.Vote), uint64(h.Commit),
		uint64(h.Missing.Term), uint64(h.Missing.Index), s.durable, uint64(s.lastEntry.Term), uint64(s.lastEntry.Index), uint64(s.phase), s.firstSegment, s.lastSegment, s.block} {
		b = le.AppendUint64(b, v)
	}
	if s.journal != 0 {
		le.PutUint64(b, metaMagicJournal)
		b = le.AppendUint64(b, s.journal)
	}
	b = le.AppendUint64(b, digest.Finish(digest.Bytes(metaMagic, b)))
	clear(b[len(b):s.block])
	return append(b[:s.block], b[:s.block]...)
}

// latestMeta returns the newest of latest and the copies of the meta in data, and the number of readable copies in
// data.
func latestMeta(data []byte, latest meta) (_ meta, good int) {
	for ; len(data) > 0; data = data[min(vfs.SectorBytes, len(data)):] {
		if s, ok := decodeMeta(data); ok {
			good++
			if s.number > latest.number {
				latest = s
			}
		}
	}
	return latest, good
}

// blockBytesMax is far above the physical sector size of any disk.
const blockBytesMax = 1 << 20

// isBlock reports whether bytes is a valid block size.
func isBlock(bytes uint64) bool {
	return bytes >= vfs.SectorBytes && bytes <= blockBytesMax && bytes%vfs.SectorBytes == 0
}

// metaBytes is the part of the sector that a meta without a journal uses.
const metaBytes = 8 + 16 + 15*8 + 8

func decodeMeta(b []byte) (s meta, ok bool) {
	le := binary.LittleEndian
	end := metaBytes - 8
	switch {
	case len(b) >= metaBytes+8 && le.Uint64(b) == metaMagicJournal:
		s.journal, end = le.Uint64(b[end:]), end+8
	case len(b) < metaBytes || le.Uint64(b) != metaMagic:
		return meta{}, false
	}
	if le.Uint64(b[end:]) != digest.Finish(digest.Bytes(metaMagic, b[:end])) {
		return meta{}, false
	}
	copy(s.life[:], b[8:])
	v := func(i int) uint64 { return le.Uint64(b[24+8*i:]) }
	s.number, s.boot, s.hardStateSeq = v(0), core.Boot(v(1)), v(2)
	s.hard = core.HardState{Term: core.Term(v(3)), Vote: core.ReplicaID(v(4)), Commit: core.Index(v(5)),
		Missing: core.EntryID{Term: core.Term(v(6)), Index: core.Index(v(7))}}
	s.durable, s.lastEntry, s.phase = v(8), core.EntryID{Term: core.Term(v(9)), Index: core.Index(v(10))}, phase(v(11))
	s.firstSegment, s.lastSegment, s.block = v(12), v(13), v(14)
	return s, s.number > 0 && isBlock(s.block) && s.firstSegment > 0 && s.firstSegment <= s.lastSegment && s.lastSegment < 1<<63
}
