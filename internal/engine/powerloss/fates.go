package powerloss

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
)

// fates are what a power loss can do to a dirty file. Each reports whether it has lost anything.
var fates = []func(*File, *rand.Rand) (Loss, bool){keepAll, loseAll, keepPrefix, keepPrefix, keepSize, tear, tear}

func keepAll(*File, *rand.Rand) (Loss, bool) { return Loss{}, false }

func loseAll(f *File, _ *rand.Rand) (Loss, bool) {
	before := f.size()
	f.undoFrom(0)
	return f.loss(0, before, fmt.Sprintf("loses its unsynced changes (%d)", len(f.changes))), true
}

// keepPrefix keeps the oldest changes, and the first sectors of the next write.
func keepPrefix(f *File, r *rand.Rand) (Loss, bool) {
	before, first := f.size(), r.IntN(len(f.changes))
	if r.IntN(2) == 0 {
		first = len(f.changes) - 1
	}
	text := fmt.Sprintf("loses the last %d of its %d unsynced changes", len(f.changes)-first, len(f.changes))

	c := f.changes[first]
	cut := c.off + r.Int64N(max(c.end-c.off, 1))
	cut -= cut % sectorBytes
	if cut <= c.off {
		f.undoFrom(first)
		return f.loss(first, before, text), true
	}

	f.undoFrom(first + 1)
	f.disk.check(f.real.Truncate(min(f.size(), max(c.size, cut))))
	f.restore(c, cut, c.end)
	return f.loss(first, before, fmt.Sprintf("%s, from byte %d of the first", text, cut-c.off)), true
}

// keepSize loses the data of the writes, but not their effect on the size.
func keepSize(f *File, _ *rand.Rand) (Loss, bool) {
	first := f.dropWrites()
	if first < 0 {
		return Loss{}, false
	}
	return f.loss(first, f.size(), "keeps its size, but loses the data of its unsynced writes"), true
}

// dropWrites restores what the writes have overwritten, and returns the index of the first one, or -1.
func (f *File) dropWrites() (first int) {
	first = -1
	for i, c := range slices.Backward(f.changes) {
		if c.cuts {
			break
		}
		if c.end > c.off {
			f.restore(c, c.off, c.end)
			first = i
		}
	}
	return first
}

// tear takes each sector back by its own number of writes.
func tear(f *File, r *rand.Rand) (Loss, bool) {
	kept, lost := map[int64]bool{}, map[int64]bool{}
	first, oneIn := -1, 2<<r.IntN(3)
	for i, c := range slices.Backward(f.changes) {
		if c.cuts {
			break
		}
		for sector := c.off - c.off%sectorBytes; sector < c.end; sector += sectorBytes {
			if kept[sector] || r.IntN(oneIn) > 0 {
				kept[sector] = true
				continue
			}
			f.restore(c, max(sector, c.off), min(sector+sectorBytes, c.end))
			lost[sector] = true
			first = i
		}
	}
	if first < 0 {
		return Loss{}, false
	}
	return f.loss(first, f.size(), fmt.Sprintf("is torn: %d of its sectors lose unsynced writes", len(lost))), true
}

func (f *File) loss(first int, sizeBefore int64, text string) Loss {
	if size := f.size(); size != sizeBefore {
		text += fmt.Sprintf(", and has %d bytes instead of %d", size, sizeBefore)
	}
	return Loss{Text: text, By: f.changes[first].by}
}

// undoFrom undoes the changes from an index on.
func (f *File) undoFrom(first int) {
	for _, c := range slices.Backward(f.changes[first:]) {
		if f.size() != c.size {
			f.disk.check(f.real.Truncate(c.size))
		}
		if c.end > c.off {
			f.restore(c, c.off, c.end)
			continue
		}
		for _, e := range c.old {
			f.writeAt(e.data, e.off)
		}
	}
}

// restore puts back the bytes from off to end as they were before a write. It does not change the size.
func (f *File) restore(c change, off, end int64) {
	end = min(end, f.size())
	if off >= end {
		return
	}
	data := make([]byte, end-off)
	i, _ := slices.BinarySearchFunc(c.old, off-pageBytes, func(e extent, at int64) int { return cmp.Compare(e.off, at) })
	for ; i < len(c.old) && c.old[i].off < end; i++ {
		e := c.old[i]
		if e.off >= off {
			copy(data[e.off-off:], e.data)
		} else if skip := off - e.off; skip < int64(len(e.data)) {
			copy(data, e.data[skip:])
		}
	}
	f.writeAt(data, off)
}

func (f *File) writeAt(data []byte, off int64) {
	_, err := f.real.WriteAt(data, off)
	f.disk.check(err)
}
