package system

import (
	"testing"
	"time"
)

func TestAClockOffsetIsReusedOnlyBriefly(t *testing.T) {
	start := time.Now()
	for _, c := range []struct {
		name   string
		now    time.Time
		reused bool
	}{
		{"a moment later", start.Add(offsetAgeMax / 2), true},
		{"too late", start.Add(offsetAgeMax), false},
		{"the wall clock has jumped ahead", start.Round(0).Add(time.Minute), false},
		{"the wall clock was set back", start.Round(0).Add(-time.Microsecond), false},
	} {
		var cache offsetCache
		cache.get(start, func() time.Duration { return time.Second })
		got := cache.get(c.now, func() time.Duration { return time.Hour })
		if reused := got == time.Second; reused != c.reused {
			t.Errorf("%s: reused is %t, want %t", c.name, reused, c.reused)
		}
	}
}
