// Package digest implements a fast, non-cryptographic 64-bit hash. The result depends only on the input, not on the
// machine, the process or the program version, so digests can be stored, sent and compared across replicas.
//
// It detects accidental differences, not attacks: collisions are easy to construct.
package digest

import (
	"encoding/binary"
	"math/bits"
)

const (
	mixA = 0x9e3779b97f4a7c15
	mixB = 0xd6e8feb86659fd93
)

// Word folds w into h. The order of words matters.
func Word(h, w uint64) uint64 {
	hi, lo := bits.Mul64(h^mixA, w^mixB)
	return bits.RotateLeft64(h, 29) ^ w ^ lo ^ hi // in the order in which the operands become available
}

// Bytes folds b and its length into h, so that moving bytes from one field to the next
// changes the result.
func Bytes(h uint64, b []byte) uint64 {
	n := len(b)
	h = Word(h, uint64(n))
	if n < 8 {
		if n == 0 {
			return h
		}
		return Word(h, short(b))
	}
	i := 0
	if n >= longBytes {
		i = n &^ 7
		h = Words(h, b)
	}
	for ; i+8 <= n; i += 8 {
		h = Word(h, binary.LittleEndian.Uint64(b[i:]))
	}
	if rest := n - i; rest > 0 {
		h = Word(h, binary.LittleEndian.Uint64(b[n-8:])>>(8*(8-rest)))
	}
	return h
}

// longBytes is the length from which Words is faster than a plain loop.
const longBytes = 128

// The loop in Words keeps these in registers. As constants, they would be loaded for each word, and the compiler would
// apply carry last, which lengthens the chain of dependent instructions.
var (
	wordMask uint64 = mixB
	carry           = bits.RotateLeft64(mixA, 29) ^ mixA ^ mixB
)

// Words folds each whole little-endian word of b into h, as Word does. It ignores the last len(b)%8 bytes.
func Words(h uint64, b []byte) uint64 {
	le, mask, k := binary.LittleEndian, wordMask, carry
	a := h ^ mixA
	for ; len(b) > 64; b = b[64:] {
		a = maskedWord(a, le.Uint64(b)^mask, k)
		a = maskedWord(a, le.Uint64(b[8:])^mask, k)
		a = maskedWord(a, le.Uint64(b[16:])^mask, k)
		a = maskedWord(a, le.Uint64(b[24:])^mask, k)
		a = maskedWord(a, le.Uint64(b[32:])^mask, k)
		a = maskedWord(a, le.Uint64(b[40:])^mask, k)
		a = maskedWord(a, le.Uint64(b[48:])^mask, k)
		a = maskedWord(a, le.Uint64(b[56:])^mask, k)
	}
	for ; len(b) >= 8; b = b[8:] {
		a = maskedWord(a, le.Uint64(b)^mask, k)
	}
	return a ^ mixA
}

// maskedWord returns Word(h, w)^mixA, given h^mixA, w^mixB and carry.
func maskedWord(h, w, carry uint64) uint64 {
	hi, lo := bits.Mul64(h, w)
	return bits.RotateLeft64(h, 29) ^ w ^ carry ^ lo ^ hi
}

// short returns one to seven bytes as a little-endian word. Its loads overlap, which is faster than reading byte by
// byte.
func short(b []byte) uint64 {
	n := len(b)
	if n >= 4 {
		return uint64(binary.LittleEndian.Uint32(b)) | uint64(binary.LittleEndian.Uint32(b[n-4:]))<<(8*(n-4))
	}
	return uint64(b[0]) | uint64(b[n/2])<<(8*(n/2)) | uint64(b[n-1])<<(8*(n-1))
}

// String is Bytes for a string.
func String(h uint64, s string) uint64 {
	h = Word(h, uint64(len(s)))
	for len(s) >= 8 {
		h = Word(h, uint64(s[0])|uint64(s[1])<<8|uint64(s[2])<<16|uint64(s[3])<<24|
			uint64(s[4])<<32|uint64(s[5])<<40|uint64(s[6])<<48|uint64(s[7])<<56)
		s = s[8:]
	}
	if len(s) > 0 {
		var tail uint64
		for i := 0; i < len(s); i++ {
			tail |= uint64(s[i]) << (8 * i)
		}
		h = Word(h, tail)
	}
	return h
}

// Finish mixes the most recent words into all bits of the result. Call it once, after folding in all input.
func Finish(h uint64) uint64 {
	h ^= h >> 32
	h *= mixB
	h ^= h >> 29
	return h
}
