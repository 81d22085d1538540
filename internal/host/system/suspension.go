package system

import (
	"sync/atomic"
	"time"
)

// offsetAgeMax is how long a reading of the clock offset is reused. No machine is suspended and resumed in that time.
const offsetAgeMax = time.Millisecond

var suspension offsetCache

// offsetCache shares a reading of the clock offset, which takes two system calls, among the replicas of a process.
type offsetCache struct{ latest atomic.Pointer[offsetReading] }

// instant is a reading of both of Go's clocks.
type instant struct{ wall, monotonic time.Duration }

var processStart = time.Now()

func readInstant() instant {
	now := time.Now()
	return instant{wall: time.Duration(now.UnixNano()), monotonic: now.Sub(processStart)}
}

type offsetReading struct {
	at     instant // before the offset was read
	offset time.Duration
}

// get returns the offset at now, and calls read unless a suspension since the latest reading is ruled out. That takes both
// of Go's clocks: the wall clock includes suspensions but can be set, and the monotonic clock does neither.
func (c *offsetCache) get(now instant, read func() time.Duration) time.Duration {
	recent := func(age time.Duration) bool { return 0 <= age && age < offsetAgeMax }
	r := c.latest.Load()
	if r == nil || !recent(now.monotonic-r.at.monotonic) || !recent(now.wall-r.at.wall) {
		r = &offsetReading{at: now, offset: read()}
		c.latest.Store(r)
	}
	return r.offset
}
