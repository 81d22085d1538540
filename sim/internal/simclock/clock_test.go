package simclock

import (
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A clock never goes back, each tick is pending exactly once, and Next is the earliest time at which a tick is pending.
func TestClockOwesEachTickOnce(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		now := uint64(0)
		c := New(1+r.Uint64N(20e6), plan.ClockExact-20_000+r.Uint64N(40_000), now)
		shown := uint64(0)
		for range 200 {
			switch r.IntN(6) {
			case 0:
				c.SetRate(now, r.Uint64N(8*plan.ClockExact))
			case 1:
				c.SetRate(now, 0)
			case 2:
				c.Jump(now, r.Uint64N(1e9))
			case 3:
				if c.Next != Never && c.Next > now {
					if n := c.Pending(c.Next - 1); n != 0 {
						t.Fatalf("seed %d: %d ticks owed before the time of the next", seed, n)
					}
					now = c.Next
					if n := c.Pending(now); n == 0 {
						t.Fatalf("seed %d: nothing owed at the time of the next tick", seed)
					}
				}
			default:
				now += r.Uint64N(50e6)
			}
			if n := c.Pending(now); n > 0 {
				c.Deliver(n)
			}
			if at := c.Read(now); at < shown {
				t.Fatalf("seed %d: clock went back from %d to %d", seed, shown, at)
			} else {
				shown = at
			}
			if c.Delivered != shown/c.TickNanos {
				t.Fatalf("seed %d: %d ticks delivered, the clock shows %d", seed, c.Delivered, shown/c.TickNanos)
			}
		}
	}
}
