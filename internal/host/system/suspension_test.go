package system

import (
	"testing"
	"time"
)

func TestAClockOffsetIsReusedOnlyBriefly(t *testing.T) {
	const moment = offsetAgeMax / 2
	for _, c := range []struct {
		name   string
		now    instant
		reused bool
	}{
		{"a moment later", instant{wall: moment, monotonic: moment}, true},
		{"too late", instant{wall: offsetAgeMax, monotonic: offsetAgeMax}, false},
		{"after a suspension", instant{wall: time.Minute, monotonic: moment}, false},
		{"the wall clock was set back", instant{wall: -moment, monotonic: moment}, false},
		{"it was set back to the reading", instant{wall: moment, monotonic: time.Second}, false},
	} {
		var cache offsetCache
		cache.get(instant{}, func() time.Duration { return time.Second })
		got := cache.get(c.now, func() time.Duration { return time.Hour })
		if reused := got == time.Second; reused != c.reused {
			t.Errorf("%s: reused is %t, want %t", c.name, reused, c.reused)
		}
	}
}
