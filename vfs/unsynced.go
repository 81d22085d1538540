package vfs

import (
	"bytes"
	"slices"
)

// unsynced tracks the changes to a file's contents since its last sync. A write records only the bytes that it
// replaces. settle derives the history of each sector from that on demand, because power losses are thousands of times
// rarer than writes.
type unsynced struct {
	changes  []change
	replaced []byte   // of all changes, in order
	sectors  []sector // sorted by index; does not include changes yet
}

// change records that the bytes from lo to hi are about to be written. The first kept of the old bytes are in
// unsynced.replaced, and the others, up to end, were zeros. end may exceed hi if an earlier change recorded that part.
type change struct{ lo, hi, kept, end int }

// sector is one that was written since the last sync.
type sector struct {
	index int
	// forgotten is set after a failed sync. The kernel then considers the sector clean, so the next sync skips it,
	// although reads return the new contents.
	forgotten bool
	// disk holds the contents at the last sync, and before holds the later contents, except for the current ones. A nil
	// slice means all zeros.
	disk   []byte
	before [][]byte
}

// note must be called before the bytes from lo to hi change; see change for end. data is the file's contents, possibly
// without trailing zeros.
func (u *unsynced) note(data []byte, lo, hi, end int) {
	old := data[min(lo, len(data)):min(hi, len(data))]
	u.replaced = append(u.replaced, old...)
	u.changes = append(u.changes, change{lo, hi, len(old), end})
}

// synced marks everything except the forgotten sectors as durable. data is the file's contents.
func (u *unsynced) synced(data []byte) {
	if len(u.sectors) > 0 {
		u.settle(data)
		u.sectors = slices.DeleteFunc(u.sectors, func(s sector) bool { return !s.forgotten })
	}
	u.changes, u.replaced = u.changes[:0], u.replaced[:0]
	if cap(u.replaced) > 64*SectorBytes {
		u.replaced = nil
	}
}

// forget models a failed sync.
func (u *unsynced) forget(data []byte) {
	u.settle(data)
	for i := range u.sectors {
		u.sectors[i].forgotten = true
	}
}

// settle returns the sectors that may differ on the disk. data is the file's contents.
func (u *unsynced) settle(data []byte) []sector {
	if len(u.changes) == 0 {
		return u.sectors
	}
	base, end := u.changes[0].lo, 0
	for _, c := range u.changes {
		base, end = min(base, c.lo), max(end, c.end)
	}
	base -= base % SectorBytes
	end += SectorBytes - 1
	end -= end % SectorBytes
	held := make([]byte, end-base) // the file's contents, rewound one change at a time
	if base < len(data) {
		copy(held, data[base:])
	}
	var old [][]byte // contents of the sectors before each change, the latest first
	for k := len(u.changes) - 1; k >= 0; k-- {
		c := &u.changes[k]
		kept := len(u.replaced) - c.kept
		at := held[c.lo-base : c.end-base]
		clear(at[copy(at, u.replaced[kept:]):])
		u.replaced = u.replaced[:kept]
		for i := (c.hi - 1) / SectorBytes; i >= c.lo/SectorBytes; i-- {
			b := held[i*SectorBytes-base:][:SectorBytes]
			if bytes.Equal(b, zeros[:]) {
				b = nil
			}
			old = append(old, slices.Clone(b))
		}
	}
	for _, c := range u.changes {
		for i := c.lo / SectorBytes; i <= (c.hi-1)/SectorBytes; i++ {
			u.add(i, old[len(old)-1])
			old = old[:len(old)-1]
		}
	}
	u.changes = u.changes[:0]
	return u.sectors
}

var zeros [SectorBytes]byte

// add records earlier contents of a sector.
func (u *unsynced) add(index int, held []byte) {
	at, found := slices.BinarySearchFunc(u.sectors, index, func(s sector, i int) int { return s.index - i })
	if !found { // until now it held what is on the disk
		u.sectors = slices.Insert(u.sectors, at, sector{index: index, disk: held})
		return
	}
	u.sectors[at].forgotten = false
	u.sectors[at].before = append(u.sectors[at].before, held)
}

// clone returns a copy that shares nothing that changes.
func (u *unsynced) clone(data []byte) unsynced {
	c := slices.Clone(u.settle(data))
	for i := range c {
		c[i].before = slices.Clone(c[i].before)
	}
	return unsynced{sectors: c}
}
