// Package simclock implements the clock of a simulated machine, which drifts, stops and jumps as a fault demands.
package simclock

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// clock is the monotonic clock of one replica. It may run fast or slow, stand still or
// jump ahead, but it never goes back.
type Clock struct {
	TickNanos uint64
	Rate      uint64 // local nanoseconds per million true ones; 0: it stands still
	since     uint64 // true time of the last change of rate
	local     uint64 // what the clock showed then
	Delivered uint64 // ticks delivered to the replica
	Next      uint64 // true time at which the next tick is owed; never if it stands
}

func New(tickNanos, rate, now uint64) Clock {
	c := Clock{TickNanos: tickNanos, Rate: rate, since: now}
	c.Plan()
	return c
}

// read returns what the clock shows at the true time now.
func (c *Clock) Read(now uint64) uint64 {
	return c.local + MulDiv(now-c.since, c.Rate, plan.ClockExact)
}

// owed returns how many ticks have passed that were not delivered yet.
func (c *Clock) Pending(now uint64) uint64 {
	if now < c.Next {
		return 0
	}
	return c.Read(now)/c.TickNanos - c.Delivered
}

// plan computes when the next tick is owed.
func (c *Clock) Plan() { c.Next = c.Due(1) }

// due returns the true time at which n ticks are owed, unless the clock changes before; never if it stands.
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

// deliver notes that n ticks have been delivered.
func (c *Clock) Deliver(n uint64) {
	c.Delivered += n
	if n == 1 && c.Rate == plan.ClockExact && c.Next > c.since { // and so exactly when the last tick was owed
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

// mulDiv is a*b/c without overflow in between.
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
