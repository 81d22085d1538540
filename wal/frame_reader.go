package wal

import (
	"bytes"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A frameReader finds frames in data, the bytes of a segment, which may be torn or corrupt. A frame takes whole blocks, and the
// last one is the parity: the XOR of the others. With blocks of 4 KiB, a frame with 5,000 bytes of content takes three:
//
//	| header, content ... | ... content, zeros | parity |
//
// The header has a checksum of its own, and one of the content. It also names the directory, the segment and the offset at
// which it was written, so that the remains of a recycled file never pass for a frame.
//
// frameAt accepts a frame if headerAt and contentAt both do, and the file has all of its blocks. Nil content means that there is
// no usable frame; a frame without records has content that is empty but not nil.
//
// A frameReader does no I/O, and only rebuildFrame changes data. repair.go has the arithmetic for that, and headers.go finds the
// headers beyond a corrupt frame.
type frameReader struct {
	life  Life // the directory's ID
	block int  // in bytes

	// expected.number is the number that the next frame must have, and expected.before the checksum of its predecessor's
	// header. If the number is zero, any frame will do.
	expected *frame

	// These are copies from the meta; see wasDiscarded.
	boot, durable uint64
	phase         phase

	parity []byte // a buffer for frameAt
}

// newFrameReader returns a reader for the directory that m describes. The caller may advance expected between calls.
func newFrameReader(m *meta, expected *frame) *frameReader {
	return &frameReader{life: m.life, block: int(m.block), expected: expected, boot: uint64(m.boot), durable: m.durable, phase: m.phase}
}

// nothingAt reports whether no repair could find a frame at an offset: either the smallest frame does not fit, or the rest
// of the segment is zeros.
//
// It is not enough that the first blocks are zeros. The header's block may be the one that is corrupt, and the content may
// consist of zeros, so that the parity block at the frame's end is the first that is not.
func (r *frameReader) nothingAt(data []byte, at int) bool {
	return at+2*r.block > len(data) || isZero(data[at:])
}

// frameAt returns the content of the frame at an offset of segment n. The content is nil unless that is the expected frame,
// and its header and content are intact.
//
// badParity reports that the content is usable but the parity block does not match, so that the frame could not survive
// the corruption of another block.
func (r *frameReader) frameAt(n uint64, data []byte, at int) (content []byte, badParity bool) {
	if _, ok := r.headerAt(n, data, at); !ok {
		return nil, false
	}
	content = r.contentAt(data, at)
	if content == nil {
		return nil, false
	}
	size := frameBytes(len(content), r.block)
	if size > len(data)-at {
		// The file ends before the end of the parity block.
		return nil, false
	}

	// The parity of a single block is that block.
	parityAt := at + size - r.block
	want := data[at:parityAt]
	if len(want) > r.block {
		r.parity = appendParity(r.parity[:0], want, r.block)
		want = r.parity
	}
	return content, !bytes.Equal(want, data[parityAt:at+size])
}

// headerAt returns the header at an offset of segment n. It reports whether that has a valid checksum, was written at this place
// of this directory, and is the expected one.
func (r *frameReader) headerAt(n uint64, data []byte, at int) (frame, bool) {
	if at >= len(data) {
		return frame{}, false
	}
	f, ok := readFrame(data[at:], r.life, n, uint64(at))
	return f, ok && r.follows(&f)
}

// follows reports whether f is the expected frame.
func (r *frameReader) follows(f *frame) bool {
	return r.expected.number == 0 || (f.number == r.expected.number && f.before == r.expected.before && !r.wasDiscarded(f))
}

// wasDiscarded reports whether an earlier recovery has dropped f as a torn write. Its remains stay in the file, and the next
// frame is written over them. If that is torn too, and has the same bytes where f lacks a block, f becomes readable after all.
// It must not return, because it may truncate entries that the replica has acknowledged or applied since.
//
// A recovery records all frames that it keeps as durable, in the same write as its boot number. So a frame of an earlier boot
// that is not recorded was not kept. That argument has two exceptions:
//
//   - In phaseCut, an unfinished recovery has lowered the record, and has not dropped anything yet.
//   - A recovery may create a segment before it has a boot number. The first frame of a segment is never torn.
func (r *frameReader) wasDiscarded(f *frame) bool {
	return f.boot < r.boot && f.number > r.durable && r.phase != phaseCut && f.offset > 0
}

// contentAt returns the content of the frame whose header is at an offset, or nil if the content is incomplete or
// corrupt.
func (r *frameReader) contentAt(data []byte, at int) []byte {
	length, checksum := frameContent(data[at:])
	if length > len(data)-at-frameHeaderBytes {
		return nil
	}
	b := data[at+frameHeaderBytes:][:length:length]
	if digest.Bytes(0, b) != checksum {
		return nil
	}
	return b
}

// rebuildFrame rebuilds, in data, the corrupt block of a frame for which frameAt has returned no content or a bad parity. It
// returns the content and true, or nil and false if there is no frame or more than one of its blocks is corrupt.
func (r *frameReader) rebuildFrame(n uint64, data []byte, at int) (content []byte, rebuilt bool) {
	content, badParity := r.frameAt(n, data, at)
	if badParity {
		// The header and the content are intact, so compute the parity from them.
		parityAt := at + frameBytes(len(content), r.block) - r.block
		copy(data[parityAt:], appendParity(nil, data[at:parityAt], r.block))
	} else {
		// The header or the content is corrupt, so rebuild that block from the parity.
		if at >= len(data) {
			return nil, false
		}
		repaired := r.repair(n, data, at)
		if !repaired {
			return nil, false
		}
	}

	// The rebuilt frame must pass the same checks as any other.
	content, _ = r.frameAt(n, data, at)
	return content, content != nil
}
