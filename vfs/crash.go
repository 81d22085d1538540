package vfs

import (
	"maps"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// The fault model for a power loss.
//
//   - Synced data is unchanged, and a write does not affect neighbouring sectors. Disks with larger physical sectors
//     are the exception: with Mem.BlockBytes, any block that was written since the last sync may become zeros or
//     garbage as a whole.
//   - Each sector written since its file's last sync holds its contents at that sync, any contents written since,
//     zeros, or garbage. Sectors are independent, regardless of the order of the writes.
//   - A file has its size at the last sync or any size that it has had since, whether or not the contents survived.
//   - Any suffix of the unsynced directory operations on related names is undone. Unrelated names are independent: a
//     later operation may survive although an earlier one does not.
//
// A process crash without a power loss changes nothing.

// Crash simulates a power loss and returns the resulting directory. It makes each choice by calling choose(n), which
// must return a value from 0 to n-1. If choose always returns 0, nothing is lost.
func (m *Mem) Crash(choose func(n int) int) *Mem {
	names := maps.Clone(m.disk)
	for _, group := range related(m.moved) {
		for _, i := range group[:len(group)-choose(len(group)+1)] {
			m.moved[i].apply(names)
		}
	}
	c := NewMem()
	c.Room, c.BlockBytes = m.Room, m.BlockBytes
	left := map[*inode]*inode{}
	for _, name := range sortedNames(names) {
		n := names[name]
		if left[n] == nil {
			left[n] = n.crash(choose, m.BlockBytes)
		}
		c.names[name], c.disk[name] = left[n], left[n]
	}
	return c
}

// Durable returns a directory that contains only the synced data.
func (m *Mem) Durable() *Mem {
	c := NewMem()
	c.BlockBytes = m.BlockBytes
	for _, name := range sortedNames(m.disk) {
		n := m.disk[name].durable()
		c.names[name], c.disk[name] = n, n
	}
	return c
}

// related partitions directory operations into groups that have no name in common. Each group lists the positions of
// its operations, in order.
func related(moved []move) (groups [][]int) {
	share := func(a, b move) bool {
		return (a.from != "" && (a.from == b.from || a.from == b.to)) || (a.to != "" && (a.to == b.from || a.to == b.to))
	}
	for i, v := range moved {
		group := []int{}
		groups = slices.DeleteFunc(groups, func(g []int) bool {
			joins := slices.ContainsFunc(g, func(k int) bool { return share(v, moved[k]) })
			if joins {
				group = append(group, g...)
			}
			return joins
		})
		slices.Sort(group)
		groups = append(groups, append(group, i))
	}
	return groups
}

// crash returns what a power loss leaves of a file.
func (n *inode) crash(choose func(n int) int, block int) *inode {
	size := len(n.data)
	unsure := n.unsynced.settle(n.data)
	if len(unsure) == 0 && len(n.possibleSizes()) == 1 {
		n.shared = true
		return &inode{data: n.data, shared: true, size: size}
	}
	if sizes := n.possibleSizes(); len(sizes) > 1 {
		size = sizes[choose(len(sizes))]
	}
	data := make([]byte, size)
	copy(data, n.data)
	for _, s := range unsure {
		at := contentOf(data, s.index)
		if len(at) == 0 {
			continue // beyond the end
		}
		held := [][]byte{contentOf(n.data, s.index), s.disk}
		held = append(held, s.before...)
		switch i := choose(len(held) + 2); {
		case i < len(held):
			clear(at[copy(at, held[i]):])
		case i == len(held):
			clear(at)
		default:
			garbage(at, s.index)
		}
	}
	if block > SectorBytes {
		n.crashBlocks(data, choose, block)
	}
	return &inode{data: data, size: len(data)}
}

// crashBlocks corrupts whole blocks that contain unsynced writes.
func (n *inode) crashBlocks(data []byte, choose func(n int) int, block int) {
	last := -1
	for _, s := range n.unsynced.sectors {
		b := s.index * SectorBytes / block
		if b == last || b*block >= len(data) {
			continue
		}
		last = b
		at := data[b*block : min((b+1)*block, len(data))]
		switch choose(4) {
		case 1:
			clear(at)
		case 2:
			garbage(at, s.index)
		}
	}
}

// garbage fills b with pseudo-random bytes that depend only on i.
func garbage(b []byte, i int) {
	for k := range b {
		b[k] = byte(digest.Finish(digest.Word(uint64(i), uint64(k))))
	}
}

// possibleSizes returns the present size, and the others that the file may have, each once.
func (n *inode) possibleSizes() []int {
	sizes := []int{len(n.data)}
	for _, size := range append([]int{n.size}, n.sizes...) {
		if !slices.Contains(sizes, size) {
			sizes = append(sizes, size)
		}
	}
	return sizes
}

// Enumerate calls try once for every possible sequence of choices, in order. It returns the number of calls and whether
// that covered all sequences; it stops early after most calls. try must be deterministic: given the same earlier
// choices, it must ask for the same next one.
func Enumerate(most int, try func(choose func(n int) int)) (calls int, all bool) {
	type choice struct{ made, of int }
	var path []choice
	for calls < most {
		depth := 0
		try(func(n int) int {
			if n <= 1 {
				return 0
			}
			if depth == len(path) {
				path = append(path, choice{0, n})
			}
			depth++
			return path[depth-1].made
		})
		calls++
		path = path[:depth]
		for len(path) > 0 && path[len(path)-1].made == path[len(path)-1].of-1 {
			path = path[:len(path)-1]
		}
		if len(path) == 0 {
			return calls, true
		}
		path[len(path)-1].made++
	}
	return calls, false
}
