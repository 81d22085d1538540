package server

import (
	"errors"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func TestPreferredVoterTakesOverOnlyAfterItsReplay(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		first := l.startLedBy1(padded(0))
		for range 500 {
			l.write(first, 1)
		}
		l.must(l.reconfigure(first, core.Operation{Kind: confchange.Update, ID: 1, Address: "1", Priority: 9}))
		l.stop(1)
		time.Sleep(10 * time.Second)

		// The replay takes 5 s, and the writes in that time are another 2.5 s of work.
		preferred := l.start(1, running(&hooked{apply: func() { time.Sleep(10 * time.Millisecond) }}))
		var longest time.Duration
		for range 1000 {
			began := time.Now()
			_, err := l.servers[2].Submit(l.within(20*time.Second), noise(1))
			if !errors.Is(err, ErrUnknown) { // a write may be in flight when the leader changes
				l.must(err)
			}
			longest = max(longest, time.Since(began))
			time.Sleep(20 * time.Millisecond)
		}

		if longest > 400*time.Millisecond {
			t.Errorf("a write has waited for %v", longest)
		}
		if leader := l.status(preferred).Leader; leader != 1 {
			t.Errorf("replica %d leads, although the preferred one has caught up", leader)
		}
	})
}
