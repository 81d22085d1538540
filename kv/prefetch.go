package kv

// In a large store, finding a key is a chain of cache misses: the leaf, its slots, its chunks and the record. A
// processor overlaps misses only if they are independent and close together. prefetch therefore follows the chains of
// all keys of a transaction in step. It has no effect but on speed.

const (
	// prefetchKeysMin is the size from which a store no longer fits into the nearest caches.
	prefetchKeysMin = 4096
	// slotsPerLine is how many slots share a cache line.
	slotsPerLine = 8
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
	leaves, sum := all[:len(keys)], 0
	for i, key := range keys {
		leaves[i] = s.leaves.floor(key, true)
	}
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
