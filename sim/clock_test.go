package sim

import (
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A clock never goes back, whatever is done to it; all ticks that it shows are
// owed exactly once; and the time of the next tick is the first at which one
// is owed.
func TestClockOwesEachTickOnce(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		now := uint64(0)
		c := newClock(1+r.Uint64N(20e6), plan.ClockExact-20_000+r.Uint64N(40_000), now)
		shown := uint64(0)
		for range 200 {
			switch r.IntN(6) {
			case 0:
				c.setRate(now, r.Uint64N(8*plan.ClockExact))
			case 1:
				c.setRate(now, 0)
			case 2:
				c.jump(now, r.Uint64N(1e9))
			case 3:
				if c.next != never && c.next > now {
					if n := c.owed(c.next - 1); n != 0 {
						t.Fatalf("seed %d: %d ticks owed before the time of the next", seed, n)
					}
					now = c.next
					if n := c.owed(now); n == 0 {
						t.Fatalf("seed %d: nothing owed at the time of the next tick", seed)
					}
				}
			default:
				now += r.Uint64N(50e6)
			}
			if n := c.owed(now); n > 0 {
				c.deliver(n)
			}
			if at := c.read(now); at < shown {
				t.Fatalf("seed %d: clock went back from %d to %d", seed, shown, at)
			} else {
				shown = at
			}
			if c.delivered != shown/c.tickNanos {
				t.Fatalf("seed %d: %d ticks delivered, the clock shows %d", seed, c.delivered, shown/c.tickNanos)
			}
		}
	}
}
