// Package simclock implements the clock of a simulated machine, which drifts, stops and jumps as a fault demands.
package simclock

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A Clock is the monotonic clock of one machine. It may run fast or slow, stop, or jump ahead, but it never goes back.
// Times are in nanoseconds; "true time" is the simulation's virtual time.
type Clock struct {
	TickNanos uint64
	Rate      uint64 // local nanoseconds per million true ones; 0 stops the clock
	since     uint64 // the true time of the last rate change or jump
	local     uint64 // the clock's reading at that time
	Delivered uint64 // ticks delivered to the replica
	Next      uint64 // the true time of the next tick, or Never
}

func New(tickNanos, rate, now uint64) Clock {
	c := Clock{TickNanos: tickNanos, Rate: rate, since: now}
	c.Plan()
	return c
}

// Read returns the clock's reading at the true time now.
func (c *Clock) Read(now uint64) uint64 {
	return c.local + MulDiv(now-c.since, c.Rate, plan.ClockExact)
}

// Pending returns the number of ticks that have passed and have not been delivered.
func (c *Clock) Pending(now uint64) uint64 {
	if now < c.Next {
		return 0
	}
	return c.Read(now)/c.TickNanos - c.Delivered
}

// Plan recomputes the time of the next tick.
func (c *Clock) Plan() { c.Next = c.Due(1) }

// Due returns the true time at which n ticks will be pending if the rate does not change, or Never if the clock is
// stopped.
func (c *Clock) Due(n uint64) uint64 {
	target := (c.Delivered + n) * c.TickNanos
	if target <= c.local {
		return c.since
	}
	if c.Rate == 0 {
		return Never
	}
	wait := MulDiv(target-c.local, plan.ClockExact, c.Rate)
	for c.local+MulDiv(wait, c.Rate, plan.ClockExact) < target {
		wait++
	}
	return c.since + wait
}

// Deliver records that n ticks have been delivered.
func (c *Clock) Deliver(n uint64) {
	c.Delivered += n
	if n == 1 && c.Rate == plan.ClockExact && c.Next > c.since { // Next was then the exact time of the last tick
		c.Next += c.TickNanos
		return
	}
	c.Plan()
}

func (c *Clock) SetRate(now, rate uint64) {
	c.local, c.since, c.Rate = c.Read(now), now, rate
	c.Plan()
}

func (c *Clock) Jump(now, nanos uint64) {
	c.local, c.since = c.Read(now)+nanos, now
	c.Plan()
}

// MulDiv returns a*b/c, with a 128-bit intermediate product.
func MulDiv(a, b, c uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	if hi == 0 {
		return lo / c
	}
	q, _ := bits.Div64(hi, lo, c)
	return q
}

// Never is the time of a tick that a stopped clock will not deliver.
const Never = 1<<64 - 1
