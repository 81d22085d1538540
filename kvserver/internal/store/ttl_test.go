package store

import (
	"testing"
	"time"
)

// A key lives at least as long as requested, and not much longer.
func TestTicksOf(t *testing.T) {
	const tick = 10 * time.Millisecond
	for _, c := range []struct {
		d     time.Duration
		ticks uint64
	}{{1, 3}, {tick, 3}, {tick + 1, 4}, {30 * time.Second, 3002}, {1<<63 - 1, 922337203685 + 3}} {
		ticks, err := TicksOf(c.d, tick)
		if err != nil || ticks != c.ticks {
			t.Errorf("%v: %d ticks, %v; want %d", c.d, ticks, err, c.ticks)
		}
		if left := TimeLeft(1000+ticks, 1000, tick); left > c.d+tick {
			t.Errorf("%v: %v are left", c.d, left)
		}
	}
	for _, d := range []time.Duration{0, -1, -1 << 63} {
		if ticks, err := TicksOf(d, tick); err == nil {
			t.Errorf("%v: %d ticks", d, ticks)
		}
	}
	if _, err := TicksOf(1<<63-1, time.Microsecond); err == nil {
		t.Error("more ticks than the store takes")
	}
	if left := TimeLeft(1001, 1000, tick); left != 0 {
		t.Errorf("%v are left of one tick", left)
	}
}
