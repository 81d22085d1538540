package server

import "time"

// clock measures the time since startup, including time in which the machine was suspended. Go's monotonic clock
// excludes that time, but leases on other replicas keep expiring during it.
type clock struct {
	start     time.Time
	before    time.Duration // total suspension before startup
	suspended time.Duration
}

func startClock() clock { return clock{start: time.Now(), before: suspended()} }

func (c *clock) now() time.Duration { return time.Since(c.start) + c.suspended }

// wake adds any suspension since the last call.
func (c *clock) wake() { c.suspended = suspended() - c.before }
