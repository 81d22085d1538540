package server

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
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

// While a peer's clock drifts by more than LeaseDriftPPM, lease reads fall back to ReadIndex. They use the lease again
// once the clocks have agreed for two windows.
func TestDriftSuspendsLeaseReads(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader := l.start(1, foundedBy(1), func(c *Config) { c.LeaseDriftPPM = 1000 })
		l.submit(leader, incrementN)
		wantLevel := func(when string, want Level) {
			l.t.Helper()
			r, err := leader.Read(l.within(time.Minute), kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet}), Lease)
			if err != nil || r.Level != want {
				l.t.Errorf("%s: a lease read was served as %v (%v), want %v", when, r.Level, err, want)
			}
		}
		// Replicas in one process share a clock, so the test plays the peer.
		echo := func(at, ahead time.Duration) {
			leader.link(2).handleEcho(clockSample{sent: at, received: at + time.Millisecond, theirs: at + ahead})
		}
		echo(time.Second, 0)
		echo(2*time.Second, 0)
		wantLevel("before the drift", Lease)

		const ahead = 100 * time.Millisecond
		echo(3*time.Second, ahead)
		wantLevel("during the drift", Linearizable)
		echo(driftWindow+5*time.Second, ahead)
		wantLevel("one window later", Linearizable)
		echo(2*driftWindow+10*time.Second, ahead)
		wantLevel("two windows later", Lease)
	})
}
