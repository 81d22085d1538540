package main

import "testing"

func TestGarbageFollowsTheMemoryWithPointers(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		live, scanned uint64
		percent       int
	}{
		{0, 0, gcPercentMax},
		{2 * mib, mib, gcPercentMax},
		{48 * mib, 4 * mib, 50},
		{2000 * mib, 40 * mib, 12},
		{2000 * mib, 1000 * mib, 50},
		{2000 * mib, 3000 * mib, 100}, // the figure includes garbage
	} {
		if got := gcPercent(c.live, c.scanned); got != c.percent {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
