package server

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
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

func TestPreferredLeaderYieldsOnlyIfWritesWait(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	for cost, wantElections := range map[time.Duration]core.Term{9300 * time.Microsecond: 0, 20 * time.Millisecond: 1} {
		inSlowCluster(t, func(c *slowCluster) {
			id := c.leader.config.ID
			c.must(c.reconfigure(c.leader, core.Operation{Kind: confchange.Update, ID: id, Address: fmt.Sprint(id), Priority: 9}))
			c.costs[id].Store(int64(cost))

			before := c.status(c.follower).Term
			c.offer(c.follower, 100, 15*time.Second, 3*time.Second)
			if elections := c.status(c.follower).Term - before; elections != wantElections {
				t.Errorf("with commands of %v, there are %d elections, want %d", cost, elections, wantElections)
			}
		})
	}
}
