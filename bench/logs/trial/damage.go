package trial

import (
	"bytes"
	"iter"
	"slices"
)

// Kind is the kind of damage done to the files before recovery.
type Kind byte

// The first kinds corrupt a file whose entries are all acknowledged. The others are torn writes: what a power loss may
// leave of one further, unsynced write.
const (
	Bit          Kind = iota // one bit is changed
	Zeros                    // a sector is zero
	Garbage                  // a sector is filled with 0xa5
	Neighbour                // a sector has the bytes of the one next to it
	BlockZeros               // a block of 4 KiB, which is a sector to many disks, is zero
	BlockGarbage             // it is filled with 0xa5
	Cut                      // the file ends too early
	OtherBit                 // one bit is changed in a file that no entry is written to
	TornZeros                // the write has its first bytes, and zeros after them
	TornShort                // the write has its first bytes, and the file ends there
	TornSectors              // some sectors of the write are missing
	TornGarbage              // some sectors of the write have other bytes
	Kinds
)

// Torn reports whether the files are what a power loss may leave.
func (k Kind) Torn() bool { return k >= TornZeros }

const (
	sectorBytes = 512
	blockBytes  = 4096
)

// logs are the files of one log at three moments.
type logs struct {
	earlier files // when the last entry was not written yet
	saved   files // when all entries were durable
	more    files // one write later
	meta    int   // see Program
}

// damages yields every case to try, in a fixed order, each as a function that builds the files. A stride above 1 skips
// bits and lengths.
func (l *logs) damages(stride int) iter.Seq2[Kind, func() files] {
	return func(yield func(Kind, func() files) bool) {
		for _, name := range l.saved.names() {
			f := l.saved[name]
			put := func(k Kind, damaged func() file) bool {
				return yield(k, func() files { return l.saved.with(name, damaged()) })
			}
			if bytes.Equal(l.earlier[name].data, f.data) {
				if !f.bits(stride, OtherBit, put) {
					return
				}
				continue
			}
			if !f.bits(stride, Bit, put) || !f.sectors(put) || !f.blocks(put) {
				return
			}
			for size := 0; size < len(f.data); size += stride {
				if !put(Cut, func() file { return file{f.data[:size], size} }) {
					return
				}
			}
			if !l.torn(f, l.more[name], stride, put) {
				return
			}
		}
	}
}

// putter receives one damaged file, and reports whether to continue.
type putter func(Kind, func() file) bool

// bits flips each bit in turn, skipping unused sectors.
func (f file) bits(stride int, k Kind, yield putter) bool {
	for bit := 0; bit < 8*len(f.data); bit += stride {
		if sector := bit / 8 / sectorBytes * sectorBytes; isZero(f.part(sector, sector+sectorBytes)) {
			continue
		}
		if !yield(k, func() file {
			data := slices.Clone(f.data)
			data[bit/8] ^= 1 << (bit % 8)
			return file{data, f.size}
		}) {
			return false
		}
	}
	return true
}

func isZero(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }

func (f file) sectors(yield putter) bool {
	for at := 0; at < len(f.data); at += sectorBytes {
		old, neighbour := f.part(at, at+sectorBytes), f.part(at+sectorBytes, at+2*sectorBytes)
		if isZero(old) {
			continue
		}
		if at > 0 && (isZero(neighbour) || bytes.Equal(neighbour, old)) {
			neighbour = f.part(at-sectorBytes, at)
		}
		for i, b := range [][]byte{make([]byte, sectorBytes), bytes.Repeat([]byte{0xa5}, sectorBytes), neighbour} {
			if !bytes.Equal(b, old) && !yield(Zeros+Kind(i), func() file { return f.replaced(at, b) }) {
				return false
			}
		}
	}
	return true
}

func (f file) blocks(yield putter) bool {
	for at := 0; at < len(f.data); at += blockBytes {
		if isZero(f.part(at, at+blockBytes)) {
			continue
		}
		if !yield(BlockZeros, func() file { return f.replaced(at, make([]byte, blockBytes)) }) ||
			!yield(BlockGarbage, func() file { return f.replaced(at, bytes.Repeat([]byte{0xa5}, blockBytes)) }) {
			return false
		}
	}
	return true
}

// replaced returns the file with b at an offset. It does not grow.
func (f file) replaced(at int, b []byte) file {
	data := f.part(0, min(f.size, max(len(f.data), at+len(b))))
	copy(data[at:], b)
	return file{data, f.size}
}

// torn yields the possible partial results of the write that turned before into after.
func (l *logs) torn(before, after file, stride int, yield putter) bool {
	if l.meta == 0 {
		return tear(before, after, stride, yield)
	}
	middle := after.replaced(0, before.part(0, l.meta))
	return tear(before, middle, stride, yield) && tear(middle, after, stride, yield)
}

func tear(before, after file, stride int, yield putter) bool {
	long := max(len(before.data), len(after.data))
	was, is := before.part(0, long), after.part(0, long)
	from, to := 0, long
	for from < to && was[from] == is[from] {
		from++
	}
	for from < to && was[to-1] == is[to-1] {
		to--
	}
	for n := from; n < to; n += stride {
		same := n > from && was[n-1] == is[n-1] // as with one byte less
		if !same && !yield(TornZeros, func() file { return file{slices.Concat(is[:n], was[n:]), after.size} }) {
			return false
		}
		if before.size < after.size && n >= before.size && !yield(TornShort, func() file { return file{is[:n], n} }) {
			return false
		}
	}
	var sectors [][2]int // that are changed, and from where to where
	for at := from; at < to; {
		end := min(to, at/sectorBytes*sectorBytes+sectorBytes)
		if !bytes.Equal(was[at:end], is[at:end]) {
			sectors = append(sectors, [2]int{at, end})
		}
		at = end
	}
	const most = 7 // sectors, of which all subsets are tried
	for i := range uint64(1) << min(len(sectors), most) {
		if len(sectors) > most {
			i = (i + 1) * 0x9e3779b97f4a7c15 // any others
		}
		missing, garbage := slices.Clone(is), slices.Clone(is)
		for k, s := range sectors {
			if i>>(k%64)&1 == 0 {
				copy(missing[s[0]:s[1]], was[s[0]:s[1]])
				copy(garbage[s[0]:s[1]], bytes.Repeat([]byte{0xa5}, s[1]-s[0]))
			}
		}
		if !yield(TornSectors, func() file { return file{missing, after.size} }) ||
			!yield(TornGarbage, func() file { return file{garbage, after.size} }) {
			return false
		}
	}
	return true
}
