package transport

import (
	"slices"
	"sync"
)

// A link keeps only small buffers. Large ones go through a pool, so that a burst neither allocates and copies its way up
// from nothing, nor pins its memory afterwards.

// smallBufferBytes is the capacity up to which a buffer stays with its owner.
const smallBufferBytes = 128 << 10

var largeBuffers sync.Pool // of *[]byte

// grow returns b with capacity for n more bytes. The caller must not use b any more.
func grow(b []byte, n int) []byte {
	size := len(b) + n
	if size <= max(cap(b), smallBufferBytes/2) {
		return slices.Grow(b, n)
	}
	var large []byte
	if pooled, ok := largeBuffers.Get().(*[]byte); ok && cap(*pooled) >= size {
		large = *pooled
	} else {
		large = make([]byte, 0, 2*size)
	}
	large = append(large, b...)
	keepSmall(b)
	return large
}

// keepSmall returns b[:0] for reuse, or nil if b is large. The caller must not use b any more.
func keepSmall(b []byte) []byte {
	if cap(b) <= smallBufferBytes {
		return b[:0]
	}
	large := b[:0]
	largeBuffers.Put(&large)
	return nil
}
