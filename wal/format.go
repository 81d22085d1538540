package wal

import (
	"crypto/subtle"
	"encoding/binary"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A segment is a row of frames, one for each sync. Each begins with a block of its own, so no write touches a
// block with an earlier frame. A block is what the disk may spoil at once: see Options.BlockBytes. What is behind
// the last frame is zero, or from a time when the file was another segment.
//
//	 0       4        8      24        32       40       48     56       64        72       80       88     104     112       120     128
//	┌───────┬────────┬──────┬─────────┬────────┬────────┬──────┬────────┬─────────┬────────┬────────┬──────┬───────┬─────────┬───────┬─────────┬──────┬────────┐
//	│ magic │ length │ life │ segment │ offset │ number │ boot │ before │ durable │ ballot │ commit │ last │ block │ content │ check │ content │ zero │ parity │
//	└───────┴────────┴──────┴─────────┴────────┴────────┴──────┴────────┴─────────┴────────┴────────┴──────┴───────┴─────────┴───────┴─────────┴──────┴────────┘
//
//	life      the directory that it was written in, so that it counts in no other
//	segment, offset   where it was written, so that it counts nowhere else
//	number    counts all frames of the log from 1
//	before    the check of the frame before, so that frames of two histories do not mix
//	durable   the number of the last frame that was durable when this one was written
//	ballot    names the term and vote that held then, which are in the state
//	commit    of the latest hard state
//	last      term and index of the end of the log after this frame
//	block     the length of a block
//	content   the digest of what follows
//	check     the digest of the header up to here
//	parity    a block: all blocks of the frame added by exclusive or. It gives back any one of them.
//
// What a frame holds are the changes of some writes, in the order in which they are made; see record.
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
	ballot          uint64
	commit          core.Index
	last            core.EntryID
	block           uint64
	length          uint32
	content, check  uint64
}

// Life names a data directory. It is random, and drawn when the directory is made: what was written
// elsewhere does not count here.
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
	for _, v := range [...]uint64{f.segment, f.offset, f.number, f.boot, f.before, f.durable, f.ballot, uint64(f.commit),
		uint64(f.last.Term), uint64(f.last.Index), f.block, f.content} {
		dst = le.AppendUint64(dst, v)
	}
	f.check = digest.Finish(digest.Bytes(frameMagic, dst[start:]))
	dst = le.AppendUint64(dst, f.check)
	dst = append(dst, content...)
	end := len(dst)
	dst = dst[:start+whole-int(f.block)]
	clear(dst[end:])
	return appendParity(dst, dst[start:], int(f.block))
}

// appendParity appends the sum of all blocks of b.
func appendParity(dst, b []byte, block int) []byte {
	dst = append(dst, b[:block]...)
	sum := dst[len(dst)-block:]
	for b = b[block:]; len(b) > 0; b = b[block:] {
		subtle.XORBytes(sum, sum, b[:block])
	}
	return dst
}

// frameBytes is the length of a frame with that much content, in whole blocks, its parity included.
func frameBytes(content, block int) int {
	n := frameHeaderBytes + content
	return (n+block-1)/block*block + block
}

// readFrame reads the header at the beginning of b, and reports whether it is one that was written
// there.
func readFrame(b []byte, life Life, segment, offset uint64) (f frame, ok bool) {
	le := binary.LittleEndian
	if len(b) < frameHeaderBytes || le.Uint32(b) != frameMagic || le.Uint64(b[24:]) != segment || le.Uint64(b[32:]) != offset {
		return frame{}, false
	}
	f.length = le.Uint32(b[4:])
	copy(f.life[:], b[8:])
	v := func(i int) uint64 { return le.Uint64(b[24+8*i:]) }
	f.segment, f.offset, f.number, f.boot, f.before, f.durable, f.ballot = v(0), v(1), v(2), v(3), v(4), v(5), v(6)
	f.commit, f.last = core.Index(v(7)), core.EntryID{Term: core.Term(v(8)), Index: core.Index(v(9))}
	f.block, f.content, f.check = v(10), v(11), v(12)
	return f, f.life == life && f.check == digest.Finish(digest.Bytes(frameMagic, b[:frameHeaderBytes-8]))
}

// frameContent returns the length and the digest of the content of the frame at the beginning of b.
func frameContent(b []byte) (length int, content uint64) {
	return int(binary.LittleEndian.Uint32(b[4:])), binary.LittleEndian.Uint64(b[112:])
}

// The state fills one sector. It stands in two files, and twice in each, in different blocks. The files are written one after the
// other, with a sync in between: so a power loss spoils at most one, and of the other one a damaged sector does no
// harm. The copy with the highest number counts.
//
//	magic life number boot ballot term vote commit missing durable last phase first last block check
//
//	ballot         names this term, vote and missing, and no others
//	commit         of the hard state with this term and vote; a frame of the same ballot has a later one
//	missing        core.HardState.Missing, as term and index
//	durable        the number of a frame that is known to be durable
//	last           term and index of the end of the log after that frame
//	phase          1: no frame was written after that one; 2: the log was cut off there, and has not gone on yet
//	first, last    the segments that there must be
//	block          the length of a block
const stateMagic = 0x32657461747377 // "wstate2"

type state struct {
	life                   Life
	number                 uint64
	boot                   core.Boot
	ballot                 uint64
	hard                   core.HardState
	durable                uint64
	last                   core.EntryID
	phase                  phase
	firstSegment, segments uint64 // the first one and the last one
	block                  uint64
}

// phase says what the log does after the frame that the state names.
type phase uint64

const (
	phaseOpen phase = iota // it goes on
	phaseClosed
	phaseCut
)

// encode returns the contents of a file of the state, in the memory of b if that is enough.
func (s *state) encode(b []byte) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(slices.Grow(b[:0], int(s.block)+vfs.SectorBytes), stateMagic)
	b = append(b, s.life[:]...)
	h := &s.hard
	for _, v := range [...]uint64{s.number, uint64(s.boot), s.ballot, uint64(h.Term), uint64(h.Vote), uint64(h.Commit),
		uint64(h.Missing.Term), uint64(h.Missing.Index), s.durable, uint64(s.last.Term), uint64(s.last.Index), uint64(s.phase), s.firstSegment, s.segments, s.block} {
		b = le.AppendUint64(b, v)
	}
	b = le.AppendUint64(b, digest.Finish(digest.Bytes(stateMagic, b)))
	clear(b[len(b):s.block])
	return append(b[:s.block], b[:vfs.SectorBytes]...)
}

// latestState returns the copy of the state in a file that counts, unless latest has a higher number, and how many copies
// can be read.
func latestState(data []byte, latest state) (_ state, good int) {
	for ; len(data) > 0; data = data[min(vfs.SectorBytes, len(data)):] {
		if s, ok := decodeState(data); ok {
			good++
			if s.number > latest.number {
				latest = s
			}
		}
	}
	return latest, good
}

// blockBytesMax is far above the physical sectors of any disk.
const blockBytesMax = 1 << 20

// isBlock reports whether a block may have that length.
func isBlock(bytes uint64) bool {
	return bytes >= vfs.SectorBytes && bytes <= blockBytesMax && bytes%vfs.SectorBytes == 0
}

// stateBytes is the part of the sector that is used.
const stateBytes = 8 + 16 + 15*8 + 8

func decodeState(b []byte) (s state, ok bool) {
	le := binary.LittleEndian
	if len(b) < stateBytes || le.Uint64(b) != stateMagic ||
		le.Uint64(b[stateBytes-8:]) != digest.Finish(digest.Bytes(stateMagic, b[:stateBytes-8])) {
		return state{}, false
	}
	copy(s.life[:], b[8:])
	v := func(i int) uint64 { return le.Uint64(b[24+8*i:]) }
	s.number, s.boot, s.ballot = v(0), core.Boot(v(1)), v(2)
	s.hard = core.HardState{Term: core.Term(v(3)), Vote: core.ReplicaID(v(4)), Commit: core.Index(v(5)),
		Missing: core.EntryID{Term: core.Term(v(6)), Index: core.Index(v(7))}}
	s.durable, s.last, s.phase = v(8), core.EntryID{Term: core.Term(v(9)), Index: core.Index(v(10))}, phase(v(11))
	s.firstSegment, s.segments, s.block = v(12), v(13), v(14)
	return s, s.number > 0 && isBlock(s.block) && s.firstSegment > 0 && s.firstSegment <= s.segments && s.segments < 1<<63
}
