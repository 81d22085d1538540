package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// jumpingSystem is a machine whose clock is ahead by the value of ahead.
type jumpingSystem struct {
	system.OS
	ahead *atomic.Int64
}

func (s jumpingSystem) ClockOffset() time.Duration { return time.Duration(s.ahead.Load()) }

// While a peer's clock drifts by more than LeaseDriftPPM, lease reads fall back to ReadIndex. They use the lease again
// once the clocks have agreed for two windows.
func TestDriftSuspendsLeaseReads(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader := l.start(1, foundedBy(1), func(c *Config) { c.LeaseDriftPPM = 1000 })
		var ahead atomic.Int64
		l.t.Cleanup(system.Mount(l.dirOf(2), jumpingSystem{ahead: &ahead}))
		time.Sleep(100 * time.Millisecond) // an echo is dropped if it coincides with a ping
		l.start(2, joining)
		l.submit(leader, incrementN)
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 2, "2")))
		wantLevel := func(when string, want Level) {
			l.t.Helper()
			r, err := leader.Read(l.within(time.Minute), kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet}), Lease)
			if err != nil || r.Level != want {
				l.t.Errorf("%s: a lease read was served as %v (%v), want %v", when, r.Level, err, want)
			}
		}
		time.Sleep(2 * time.Second)
		wantLevel("before the drift", Lease)
		ahead.Store(int64(100 * time.Millisecond))
		time.Sleep(time.Second)
		wantLevel("during the drift", Linearizable)
		time.Sleep(65 * time.Second)
		wantLevel("one window later", Linearizable)
		time.Sleep(65 * time.Second)
		wantLevel("two windows later", Lease)
	})
}
