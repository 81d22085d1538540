package wal

import (
	"bytes"
	"crypto/subtle"
)

// Any single block of a frame can be rebuilt from the other blocks and the parity. The checksums identify the corrupt
// block: they match only when the right one has been rebuilt.

// repairBlocksMax bounds the size of the frames that are repaired, because the time is quadratic in it.
const repairBlocksMax = 4096

// repair rebuilds, in data, the corrupt block of the frame expected at an offset of segment n. It returns false if
// there is no such frame or more than one block is corrupt.
func (r *frameReader) repair(n uint64, data []byte, at int) bool {
	f, ok := r.headerAt(n, data, at)
	if !ok {
		first := r.rebuildHeader(n, data, at)
		if first == nil {
			return false
		}
		before := bytes.Clone(data[at : at+r.block])
		copy(data[at:], first)
		if r.contentAt(data, at) != nil {
			return true
		}
		copy(data[at:], before)
		return false
	}
	whole := frameBytes(int(f.length), r.block)
	if whole > len(data)-at || whole > repairBlocksMax*r.block {
		return false
	}
	// The XOR of all blocks, including the parity, is zero for an intact frame and otherwise the bits that changed.
	change := appendParity(nil, data[at:at+whole], r.block)
	if isZero(change) {
		return false
	}
	for i := at; i < at+whole-r.block; i += r.block {
		b := data[i : i+r.block]
		subtle.XORBytes(b, b, change)
		if _, ok := r.headerAt(n, data, at); ok && r.contentAt(data, at) != nil {
			return true
		}
		subtle.XORBytes(b, b, change)
	}
	return false
}

// rebuildHeader returns the first block of a frame as the XOR of its other blocks, or nil if there is no frame.
func (r *frameReader) rebuildHeader(n uint64, data []byte, at int) []byte {
	sum := make([]byte, r.block)
	for k := 1; k <= repairBlocksMax && at+(k+1)*r.block <= len(data); k++ {
		subtle.XORBytes(sum, sum, data[at+k*r.block:at+(k+1)*r.block])
		if f, ok := readFrame(sum, r.life, n, uint64(at)); ok && r.follows(&f) && frameBytes(int(f.length), r.block) == (k+1)*r.block {
			return sum
		}
	}
	return nil
}

func isZero(b []byte) bool {
	return len(b) == 0 || (b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1]))
}
