package kv

// In a large store, finding a key is a chain of cache misses: the leaf, its slots, its chunks and the record. A
// processor overlaps misses only if they are independent and close together. prefetch therefore follows the chains of
// all keys of a transaction in step. It has no effect but on speed.

const (
	// prefetchKeysMin is the size from which a store no longer fits into the nearest caches.
	prefetchKeysMin = 4096
	// prefetchLeavesMin is the same for the index alone.
	prefetchLeavesMin = 4096
	// slotsPerLine is how many slots share a cache line.
	slotsPerLine = 8
	lineBytes    = 64
)

// prefetch loads the memory that the reads and writes of c will use.
func (s *records) prefetch(c *Command) {
	if s.engine != nil || s.total.n < prefetchKeysMin || len(c.Reads)+len(c.Writes) < 2 {
		return
	}
	var group [TxnWritesMax][]byte
	keys := append(group[:0], c.Reads[:min(len(c.Reads), len(group))]...)
	for i := range min(len(c.Writes), len(group)-len(keys)) {
		keys = append(keys, c.Writes[i].Key)
	}
	var all [len(group)]*leaf
	leaves := all[:len(keys)]
	sum := s.leaves.floorEach(keys, leaves)
	for _, l := range leaves {
		sum += len(l.slots) + int(l.open) + l.deadlines
	}
	for _, l := range leaves {
		for i := 0; i < len(l.slots); i += slotsPerLine {
			sum += int(l.slots[i].offset)
		}
		if l.open != 0 {
			sum += len(l.chunks[0]) + len(l.chunks[l.open-1])
		}
	}
	var positions [len(group)]int
	for i, l := range leaves {
		positions[i] = l.firstWithHead(l.headOf(keys[i]))
	}
	for i, l := range leaves {
		if at := positions[i]; at < len(l.slots) && l.slots[at].head == l.headOf(keys[i]) {
			sum += int(l.chunks[l.slots[at].chunk][l.slots[at].offset])
		}
		if l.open != 0 && len(c.Writes) > 0 {
			b := l.chunks[l.open-1]
			sum += int(b[len(b)-1])
		}
	}
	s.prefetched = sum // so that the compiler keeps the loads
}

// floorEach sets leaves to those that cover up to TxnWritesMax keys. It returns a sum of what it has prefetched.
func (x *index) floorEach(keys [][]byte, leaves []*leaf) (sum int) {
	var all [TxnWritesMax]*branch
	branches := all[:len(keys)]
	for i, key := range keys {
		branches[i] = x.root.items[x.root.floor(key, true)]
	}
	if x.n >= prefetchLeavesMin {
		for _, b := range branches {
			if len(b.prefix) > 0 {
				sum += int(b.prefix[0])
			}
		}
		sum += prefetchHeads(branches, keys)
	}
	var positions [len(all)]int
	for i, b := range branches {
		positions[i] = b.floor(keys[i], true)
	}
	for i, b := range branches {
		leaves[i] = b.items[positions[i]]
	}
	return sum
}

// prefetchHeads makes the loads of node.floor's bisection, one level at a time for all keys.
func prefetchHeads(branches []*branch, keys [][]byte) (sum int) {
	var all [TxnWritesMax]struct {
		head     uint64
		at, left int
	}
	for i, b := range branches {
		s := &all[i]
		s.head, s.at, s.left = headOf(keys[i][min(len(b.prefix), len(keys[i])):]), 1, len(b.heads)-1
	}
	for left := branchLeaves; left >= slotsPerLine/2; left /= 2 {
		for i, b := range branches {
			if s := &all[i]; s.left > 0 {
				s.at += (s.left + 1) / 2 * less(b.heads[s.at+(s.left-1)/2], s.head)
				s.left /= 2
				sum += s.at
			}
		}
	}
	return sum
}

// prefetch loads the small records of p, which a walk in key order would fetch from memory one by one.
//
//go:noinline
func (p *pack) prefetch() (sum byte) {
	for _, chunk := range p.chunks {
		for i := 0; i < len(chunk) && len(chunk) <= chunkBytesMax; i += lineBytes {
			sum += chunk[i]
		}
	}
	return sum // so that the compiler keeps the loads
}
