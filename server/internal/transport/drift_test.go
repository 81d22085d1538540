package transport

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/wal"
)

// A clock that runs too fast or too slow is detected within a minute. A correct clock is never suspected, however the
// pings are delayed.
func TestRates(t *testing.T) {
	const bound = 200 // parts per million
	for _, c := range []struct {
		name  string
		ppm   float64
		found bool
	}{{"right", 0, false}, {"a little fast", 150, false}, {"fast", 300, true}, {"slow", -300, true}, {"twice as fast", 1e6, true}} {
		t.Run(c.name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, 1))
			var clocks driftEstimator
			found := time.Duration(0)
			for now := time.Duration(0); now < 10*time.Minute; now += pingInterval {
				there, back := time.Duration(r.ExpFloat64()*float64(2*time.Millisecond)), time.Duration(r.ExpFloat64()*float64(2*time.Millisecond))
				theirs := time.Duration(float64(now+there)*(1+c.ppm/1e6)) + time.Hour // started at another time
				if clocks.observe(clockSample{now, now + there + back, theirs}) > bound && found == 0 {
					found = now
				}
			}
			if (found > 0) != c.found || found > time.Minute {
				t.Errorf("found after %v", found)
			}
		})
	}
}

// A peer's clock begins at zero with each start, so an echo of its previous process must not be compared with later ones.
func TestLateEchoOfEarlierBoot(t *testing.T) {
	earlier := &Hello{Boot: 1, Process: 1}
	for _, later := range []*Hello{{Boot: 2, Process: 2}, {Life: wal.Life{1}, Boot: 1, Process: 2}} {
		k := &Link{t: &Transport{config: Config{DriftPPM: 200}, logger: slog.New(slog.DiscardHandler)}}
		k.noteProcess(earlier)
		k.noteProcess(later)
		k.handleEcho(earlier, clockSample{time.Second, 2 * time.Second, time.Hour})
		k.handleEcho(later, clockSample{3 * time.Second, 3 * time.Second, time.Second})
		if n := k.t.Drifting(); n != 0 {
			t.Fatalf("%d clocks drift after a restart, want 0", n)
		}
		k.handleEcho(later, clockSample{4 * time.Second, 4 * time.Second, 3 * time.Second})
		if n := k.t.Drifting(); n != 1 {
			t.Fatalf("%d clocks drift at twice the rate, want 1", n)
		}
	}
}
