package sim

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// clock is the monotonic clock of one replica. It may run fast or slow, stand still or
// jump ahead, but it never goes back.
type clock struct {
	tickNanos uint64
	rate      uint64 // local nanoseconds per million true ones; 0: it stands still
	since     uint64 // true time of the last change of rate
	local     uint64 // what the clock showed then
	delivered uint64 // ticks delivered to the replica
	next      uint64 // true time at which the next tick is owed; never if it stands
}

func newClock(tickNanos, rate, now uint64) clock {
	c := clock{tickNanos: tickNanos, rate: rate, since: now}
	c.plan()
	return c
}

// read returns what the clock shows at the true time now.
func (c *clock) read(now uint64) uint64 {
	return c.local + mulDiv(now-c.since, c.rate, plan.ClockExact)
}

// owed returns how many ticks have passed that were not delivered yet.
func (c *clock) owed(now uint64) uint64 {
	if now < c.next {
		return 0
	}
	return c.read(now)/c.tickNanos - c.delivered
}

// plan computes when the next tick is owed.
func (c *clock) plan() { c.next = c.due(1) }

// due returns the true time at which n ticks are owed, unless the clock changes before; never if it stands.
func (c *clock) due(n uint64) uint64 {
	target := (c.delivered + n) * c.tickNanos
	if target <= c.local {
		return c.since
	}
	if c.rate == 0 {
		return never
	}
	wait := mulDiv(target-c.local, plan.ClockExact, c.rate)
	for c.local+mulDiv(wait, c.rate, plan.ClockExact) < target {
		wait++
	}
	return c.since + wait
}

// deliver notes that n ticks have been delivered.
func (c *clock) deliver(n uint64) {
	c.delivered += n
	if n == 1 && c.rate == plan.ClockExact && c.next > c.since { // and so exactly when the last tick was owed
		c.next += c.tickNanos
		return
	}
	c.plan()
}

func (c *clock) setRate(now, rate uint64) {
	c.local, c.since, c.rate = c.read(now), now, rate
	c.plan()
}

func (c *clock) jump(now, nanos uint64) {
	c.local, c.since = c.read(now)+nanos, now
	c.plan()
}

// drift draws the rate of a clock without faults.
func (w *world) drift(i int) uint64 {
	if i < len(w.scenario.Rates) {
		return w.scenario.Rates[i]
	}
	ppm := uint64(w.scenario.DriftPPM)
	if ppm == 0 {
		return plan.ClockExact
	}
	st := w.stream("drift", i, 0)
	if w.scenario.LeaseDriftPPM != 0 && w.source.Chance(w.stream("drift/most", i, 0), 1, 2) {
		// Reads by lease rely on the bound on drift, so half of these clocks go to its
		// limit.
		if w.source.Chance(st, 1, 2) {
			return plan.ClockExact - ppm
		}
		return plan.ClockExact + ppm
	}
	if w.source.Chance(st, 1, 2) {
		return plan.ClockExact - w.source.ChooseRange(st, 0, ppm)
	}
	return plan.ClockExact + w.source.ChooseRange(st, 0, ppm)
}

// mulDiv is a*b/c without overflow in between.
func mulDiv(a, b, c uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	if hi == 0 {
		return lo / c
	}
	q, _ := bits.Div64(hi, lo, c)
	return q
}

// never is a time that no run reaches.
const never = 1<<64 - 1

// electionNanos returns the minimum election timeout of s.
func electionNanos(s *Scenario) uint64 { return uint64(s.ElectionTicks) * s.TickNanos }

// heartbeatNanos returns the heartbeat interval of s.
func heartbeatNanos(s *Scenario) uint64 { return uint64(s.HeartbeatTicks) * s.TickNanos }
