package powerloss

import (
	"cmp"
	"slices"
)

// BlockBytes is the unit in which a disk allocates space.
const BlockBytes = pageBytes

// Blocks is the set of a file's allocated blocks. Its methods take offsets in bytes. The zero value is empty.
type Blocks struct {
	runs []run // in order, with gaps between them
}

type run struct{ off, end int64 }

func roundDown(off int64) int64 { return off - off%BlockBytes }
func roundUp(off int64) int64   { return roundDown(min(off, everything-BlockBytes) + BlockBytes - 1) }

// find returns the index of the first run that ends at or after an offset.
func (b *Blocks) find(off int64) int {
	i, _ := slices.BinarySearchFunc(b.runs, off, func(r run, off int64) int { return cmp.Compare(r.end, off) })
	return i
}

// Allocate adds the blocks that hold any of the bytes from off to end.
func (b *Blocks) Allocate(off, end int64) {
	if off >= end {
		return
	}

	merged := run{roundDown(off), roundUp(end)}
	first := b.find(merged.off)
	last := first
	for ; last < len(b.runs) && b.runs[last].off <= merged.end; last++ {
		merged = run{min(merged.off, b.runs[last].off), max(merged.end, b.runs[last].end)}
	}
	b.runs = slices.Replace(b.runs, first, last, merged)
}

// Free removes the blocks that lie wholly within the bytes from off to end.
func (b *Blocks) Free(off, end int64) {
	off = roundUp(off)
	end = roundDown(end)
	if off >= end {
		return
	}

	var rest []run
	for _, r := range b.runs {
		if r.off < off {
			rest = append(rest, run{r.off, min(r.end, off)})
		}
		if r.end > end {
			rest = append(rest, run{max(r.off, end), r.end})
		}
	}
	b.runs = rest
}

// NextHole returns the first offset from off on that is in no allocated block.
func (b *Blocks) NextHole(off int64) int64 {
	i := b.find(off)
	if i < len(b.runs) && b.runs[i].off <= off {
		return b.runs[i].end
	}
	return off
}
