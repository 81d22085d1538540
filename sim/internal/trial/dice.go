package trial

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// dice makes choices that follow from its first value, and are not on the tape.
type Rand uint64

// below returns one of 0 to n-1.
func (d *Rand) below(n uint64) uint64 {
	*d = Rand(digest.Word(uint64(*d), n))
	return digest.Finish(uint64(*d)) % n
}

// within returns a position in a list of that length.
func (d *Rand) Index(length int) int { return int(d.below(uint64(length))) }

func (d *Rand) OneIn(n uint64) bool { return d.below(n) == 0 }

// garble returns a copy of b, which is not empty, that is shorter, longer, or differs in a bit.
func garble(b []byte, d *Rand) []byte {
	b = slices.Clone(b)
	at := d.Index(min(len(b), 1<<(4+4*d.below(5)))) // headers are short, and say much
	switch d.below(6) {
	case 0:
		return append(b, 0)
	case 1, 2:
		return b[:at]
	}
	b[at] ^= 1 << d.below(8)
	return b
}
