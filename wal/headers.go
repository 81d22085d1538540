package wal

import (
	"crypto/subtle"
	"encoding/binary"
	"iter"
)

// After corruption, any block may have been a header, and trying to rebuild each one would take quadratic time. But the
// address fields of a header at a given offset are known. A running XOR of those fields over all blocks therefore
// shows, in one pass, where a run of blocks would rebuild a header.

// headersFrom yields the readable or rebuildable headers in segment n from offset from on, skipping any corruption
// between them.
func (r *frameReader) headersFrom(n uint64, data []byte, from int) iter.Seq[frame] {
	return func(yield func(frame) bool) {
		if from >= len(data) || isZero(data[from:]) {
			return
		}
		// The sums at which a frame would end. Those of blocks too far back for a repair are forgotten.
		sum, ends, older := uint64(0), map[uint64]bool{}, map[uint64]bool(nil)
		for at := from; at+frameHeaderBytes <= len(data); at += r.block {
			sum ^= addressIn(data[at:])
			f, ok := readFrame(data[at:], r.life, n, uint64(at))
			if !ok && (ends[sum] || older[sum]) {
				delete(ends, sum) // zeros that follow have the same sum
				delete(older, sum)
				f, ok = r.headerBefore(n, data, from, at)
			}
			if len(ends) == repairBlocksMax {
				ends, older = map[uint64]bool{}, ends
			}
			if !ok {
				ends[sum^address(r.life, n, uint64(at))] = true
			} else if !yield(f) {
				return
			}
		}
	}
}

// nextHeader returns the first result of headersFrom. The rest of that frame may be lost.
func (r *frameReader) nextHeader(n uint64, data []byte, from int) (frame, bool) {
	for f := range r.headersFrom(n, data, from) {
		return f, true
	}
	return frame{}, false
}

// headerBefore rebuilds the header of the frame whose parity is at an offset, if it begins at from or later.
func (r *frameReader) headerBefore(n uint64, data []byte, from, parity int) (frame, bool) {
	var sum [frameHeaderBytes]byte
	for at := parity - r.block; at >= from && (parity-at)/r.block <= repairBlocksMax; at -= r.block {
		subtle.XORBytes(sum[:], sum[:], data[at+r.block:])
		if f, ok := readFrame(sum[:], r.life, n, uint64(at)); ok {
			return f, true
		}
	}
	return frame{}, false
}

// address folds a frame's location into one word. It is linear: the address of an XOR of blocks is the XOR of their
// addresses.
func address(life Life, segment, offset uint64) uint64 {
	return binary.LittleEndian.Uint64(life[:]) ^ segment<<32 ^ offset
}

// addressIn returns the address at the beginning of b, whether there is a header or not.
func addressIn(b []byte) uint64 {
	return address(lifeOf(b), binary.LittleEndian.Uint64(b[24:]), binary.LittleEndian.Uint64(b[32:]))
}
