package main

import "testing"

func TestGarbageFollowsTheMemoryWithPointers(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		live, scanned uint64
		percent       int
	}{
		{0, 0, 400},
		{2 * mib, mib, 400},
		{48 * mib, 4 * mib, 50},
		{2000 * mib, 40 * mib, 12},
		{2000 * mib, 1000 * mib, 50},
		{2000 * mib, 3000 * mib, 100}, // the figure includes garbage
	} {
		if got := gcPercent(c.live, c.scanned, garbageBytesMin); got != c.percent {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestGarbageMayFillTheMemoryForSaves(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		engine          string
		memory, garbage uint64
	}{
		{memory, 8000 * mib, 24 * mib},
		{"bbolt", 8000 * mib, 192 * mib},
		{"bbolt", 0, 192 * mib},
		{"bbolt", 512 * mib, 64 * mib},
		{"bbolt", 100 * mib, 24 * mib},
	} {
		const live = 8 * mib
		if got := uint64(gcPercent(live, 0, garbageBytes(c.engine, c.memory))) * live / 100; got != c.garbage {
			t.Errorf("%+v: got %d MiB", c, got/mib)
		}
	}
}
