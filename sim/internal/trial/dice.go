package trial

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A Rand is a pseudo-random number generator. Its choices follow from its initial value, and are not on the tape.
type Rand uint64

// below returns a value from 0 to n-1.
func (d *Rand) below(n uint64) uint64 {
	*d = Rand(digest.Word(uint64(*d), n))
	return digest.Finish(uint64(*d)) % n
}

// Index returns a position in a list of the given length.
func (d *Rand) Index(length int) int { return int(d.below(uint64(length))) }

func (d *Rand) OneIn(n uint64) bool { return d.below(n) == 0 }

// garble returns a copy of b, which must not be empty, that is truncated, extended, or has a bit flipped.
func garble(b []byte, d *Rand) []byte {
	b = slices.Clone(b)
	at := d.Index(min(len(b), 1<<(4+4*d.below(5)))) // prefer the header, which is short and matters most
	switch d.below(6) {
	case 0:
		return append(b, 0)
	case 1, 2:
		return b[:at]
	}
	b[at] ^= 1 << d.below(8)
	return b
}
