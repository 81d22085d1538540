package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// clock measures the time since startup, including time in which the machine was suspended. Go's monotonic clock
// excludes that time, but leases on other replicas keep expiring during it.
type clock struct {
	system    system.System
	start     time.Time
	before    time.Duration // total suspension before startup
	suspended time.Duration
}

func startClock(s system.System) clock {
	return clock{system: s, start: time.Now(), before: s.ClockOffset()}
}

func (c *clock) now() time.Duration { return time.Since(c.start) + c.suspended }

// at converts a result of now to Go's clock. wake must not have been called in between.
func (c *clock) at(now time.Duration) time.Time { return c.start.Add(now - c.suspended) }

// wake adds any suspension since the last call.
func (c *clock) wake() { c.suspended = c.system.ClockOffset() - c.before }

// read returns the time since startup. It works on a copy, so it is safe from any goroutine if none calls wake.
func (c *clock) read() time.Duration {
	own := *c
	own.wake()
	return own.now()
}
