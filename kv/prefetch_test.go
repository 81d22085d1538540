package kv

import (
	"math/rand/v2"
	"testing"
)

// The searches in step find the same leaves as single ones, also for keys that are shorter than a branch's prefix.
func TestFloorEach(t *testing.T) {
	var x index
	o, r := New(DefaultLimits()).records.owner, rand.New(rand.NewPCG(1, 2))
	x.put(newLeaf(nil, nil, tally{}), o)
	for i := range 2 * prefetchLeavesMin {
		x.put(newLeaf(appendScatteredKey(nil, i), nil, tally{}), o)
		keys := [][]byte{nil, {0xff}}
		for range 4 {
			key := appendScatteredKey(nil, r.IntN(2*i+1))
			keys = append(keys, key, key[:r.IntN(len(key))])
		}
		leaves := make([]*leaf, len(keys))
		x.floorEach(keys, leaves)
		for j, key := range keys {
			if want := x.floor(key, true); leaves[j] != want {
				t.Fatalf("%q is in the leaf at %q, want %q", key, leaves[j].start, want.start)
			}
		}
	}
}
