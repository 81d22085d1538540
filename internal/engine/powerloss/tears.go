package powerloss

import (
	"fmt"
	"math/rand/v2"
)

// tearable returns the indexes of the unsynced writes that cover more than one sector.
func (f *File) tearable() (writes []int) {
	for i, c := range f.changes {
		if c.end > c.off && c.off/sectorBytes != (c.end-1)/sectorBytes {
			writes = append(writes, i)
		}
	}
	return writes
}

// tearOneWrite is the fate of Options.PreferTears. It keeps the changes before a write, and the sectors of that write on one
// side of a boundary. The file must have a tearable write.
func tearOneWrite(f *File, r *rand.Rand) (Loss, bool) {
	writes := f.tearable()
	before, first := f.size(), writes[r.IntN(len(writes))]
	c := f.changes[first]
	boundaries := (c.end-1)/sectorBytes - c.off/sectorBytes
	cut := (c.off/sectorBytes + 1 + r.Int64N(boundaries)) * sectorBytes

	f.undoFrom(first + 1)
	side := "from"
	switch r.IntN(4) {
	case 0:
		side = "before"
		f.restore(c, c.off, cut)
	case 1:
		f.disk.check(f.real.Truncate(min(f.size(), max(c.size, cut))))
		f.restore(c, cut, c.end)
	default:
		f.restore(c, cut, c.end)
	}

	text := fmt.Sprintf("is torn: a write of %d bytes at offset %d loses its part %s offset %d", c.end-c.off, c.off, side, cut)
	if later := len(f.changes) - first - 1; later > 0 {
		text += fmt.Sprintf("; the file also loses its later changes (%d)", later)
	}
	return f.loss(first, before, text), true
}
