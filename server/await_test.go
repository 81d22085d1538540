package server

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// awaitValue calls Await in the background, until an adder has reached a value.
func (l *lab) awaitValue(s *Server, value uint64, limit time.Duration) <-chan error {
	ctx, outcome := l.within(limit), make(chan error, 1)
	go func() {
		outcome <- s.Await(ctx, func(m replica.StateMachine) bool { return m.(*adder).value >= value })
	}()
	return outcome
}

// Each call races with the write that satisfies it, and no later write could make up for a lost wake-up.
func TestAwaitMissesNoWrite(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(comparing)
		later := l.awaitValue(follower, 101, time.Hour)
		for value := uint64(1); value <= 100; value++ {
			atLeader, atFollower := l.awaitValue(leader, value, time.Second), l.awaitValue(follower, value, time.Second)
			l.write(leader, 1)
			l.must(errors.Join(<-atLeader, <-atFollower))
		}
		l.must(<-l.awaitValue(follower, 100, time.Second))
		if len(later) > 0 {
			t.Fatalf("a call has returned %v before its condition held", <-later)
		}
		l.write(leader, 1)
		l.must(<-later)
	})
}

// restoredAdder knows whether it has been restored.
type restoredAdder struct {
	adder
	restored bool
}

func (a *restoredAdder) Restore(r io.Reader) error {
	a.restored = true
	return a.adder.Restore(r)
}

func TestAwaitSeesARestoredSnapshot(t *testing.T) {
	inLab(t, func(l *lab) {
		uncompared := func(c *Config) { c.CompareInterval = -1 }
		leader, _ := l.startThree(comparing, uncompared)

		// The snapshot includes the new member, so no entry follows it.
		l.change(leader, confchange.AddLearner, 4)
		l.compact(leader)
		joiner := l.start(4, foundedBy(), uncompared, func(c *Config) { c.Machine = &restoredAdder{} })
		calls := 0
		l.must(joiner.Await(l.within(time.Minute), func(m replica.StateMachine) bool {
			calls++
			return m.(*restoredAdder).restored
		}))
		if applies := joiner.Measures().Applies.Read().Count; calls != 2 || applies != 0 {
			t.Errorf("the condition has run %d times, with %d batches of entries; want 2 and 0", calls, applies)
		}
	})
}

func TestAwaitEnds(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(comparing)
		calls := 0
		err := leader.Await(l.within(time.Second), func(replica.StateMachine) bool {
			calls++
			return false
		})
		before := calls
		l.write(leader, 1)
		time.Sleep(time.Second)
		if !errors.Is(err, context.DeadlineExceeded) || calls != before || leader.machine.waiters.exist.Load() {
			t.Errorf("after its deadline, a call has returned %v, and its condition has run %d more times", err, calls-before)
		}

		waiting := l.awaitValue(follower, 2, time.Hour)
		time.Sleep(time.Second)
		l.stop(follower.config.ID)
		if err := <-waiting; !errors.Is(err, ErrClosed) {
			t.Errorf("at a closed replica, a call returns %v", err)
		}
	})
}

func TestAwaitRefusesADivergedState(t *testing.T) {
	inLab(t, func(l *lab) {
		l.startLedBy1(comparing)
		l.skewOnce(3)
		l.keepWriting(l.servers[1], 5*time.Second)
		l.wantDiverged(3)
		for _, value := range []uint64{0, 1 << 60} {
			if err := <-l.awaitValue(l.servers[3], value, time.Second); !errors.Is(err, ErrDiverged) {
				t.Errorf("waiting for %d returns %v", value, err)
			}
		}
	})
}
