package server

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// slowCluster is three replicas whose commands take a time that the test can change.
type slowCluster struct {
	*lab
	leader, follower *Server
	costs            [4]atomic.Int64 // by replica
}

func inSlowCluster(t *testing.T, test func(*slowCluster)) {
	inLab(t, func(l *lab) {
		c := &slowCluster{lab: l}
		c.leader, c.follower = l.startThree(func(config *Config) {
			cost := &c.costs[config.ID]
			beforeEachCommand(func() { time.Sleep(time.Duration(cost.Load())) })(config)
			config.SegmentBytes = 1 << 20
		})
		test(c)
	})
}

func (c *slowCluster) setCost(cost time.Duration) {
	for i := range c.costs {
		c.costs[i].Store(int64(cost))
	}
}

func (c *slowCluster) increment(s *Server, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	_, err := s.Submit(ctx, kv.AppendCommand(nil, &incrementN))
	return err
}

// outcomes counts the results of calls.
type outcomes struct{ applied, refused, unknown atomic.Int64 }

func (o *outcomes) note(err error) {
	switch {
	case err == nil:
		o.applied.Add(1)
	case errors.Is(err, ErrBusy):
		o.refused.Add(1)
	default:
		o.unknown.Add(1)
	}
}

func (o *outcomes) String() string {
	return fmt.Sprintf("%d calls have succeeded, %d were refused, and %d unknown", o.applied.Load(), o.refused.Load(),
		o.unknown.Load())
}

// wantServed requires a write and a linearizable read to take no longer than limit at each of two replicas.
func (c *slowCluster) wantServed(limit time.Duration) {
	c.t.Helper()
	for _, s := range []*Server{c.leader, c.follower} {
		if err := errors.Join(c.increment(s, limit), s.Barrier(c.within(limit))); err != nil {
			c.t.Errorf("replica %d does not serve within %v: %v", s.config.ID, limit, err)
		}
	}
}

// Callers offer five times what the state machine can do.
func TestOverloadEndsWithTheLoad(t *testing.T) {
	testsize.Slow(t)
	const ms, burst, round = time.Millisecond, 6 * time.Second, 50 * time.Millisecond
	leader := func(c *slowCluster) []*Server { return []*Server{c.leader} }
	follower := func(c *slowCluster) []*Server { return []*Server{c.follower} }
	all := func(c *slowCluster) []*Server { return []*Server{c.servers[1], c.servers[2], c.servers[3]} }
	for name, load := range map[string]struct {
		at            func(*slowCluster) []*Server
		cost, timeout time.Duration
		afterFast     bool // the commands have been fast until the burst
	}{
		"at the leader":           {at: leader, cost: 5 * ms, timeout: 2000 * ms},
		"at a follower":           {at: follower, cost: 5 * ms, timeout: 2000 * ms},
		"at all replicas":         {at: all, cost: 5 * ms, timeout: 2000 * ms},
		"slower commands":         {at: leader, cost: 50 * ms, timeout: 2000 * ms},
		"after fast commands":     {at: leader, cost: 5 * ms, timeout: 2000 * ms, afterFast: true},
		"short deadlines":         {at: leader, cost: 5 * ms, timeout: 200 * ms},
		"short deadlines, spread": {at: all, cost: 5 * ms, timeout: 500 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, func(c *slowCluster) {
				var calls sync.WaitGroup
				for i := 0; load.afterFast && i < 1000; i++ {
					calls.Go(func() { _, _ = c.leader.Submit(c.t.Context(), nil) }) // it does not count
				}
				calls.Wait()
				time.Sleep(100 * ms) // for the followers to apply them
				c.setCost(load.cost)

				var got outcomes
				var offered, appliedInTime int64
				at := load.at(c)
				for range burst / round {
					for range 5 * round / load.cost {
						s := at[offered%int64(len(at))]
						offered++
						calls.Go(func() { got.note(c.increment(s, load.timeout)) })
					}
					time.Sleep(round)
					appliedInTime = got.applied.Load()
				}
				time.Sleep(2 * time.Second)
				calls.Wait()

				capacity := int64(burst / load.cost)
				if appliedInTime < capacity*8/10 || got.unknown.Load() > 0 {
					t.Errorf("%v; %d during the burst, of a capacity of %d", &got, appliedInTime, capacity)
				}
				c.wantServed(2*load.cost + 100*ms)

				n, _ := strconv.ParseInt(c.get(c.leader, "n"), 10, 64)
				if extra := n - 2 - got.applied.Load(); extra < 0 || extra > got.unknown.Load() {
					t.Errorf("%v, and the counter is %d", &got, n-2)
				}
			})
		})
	}
}

// batchStore takes the same time for a batch of any size, as a database's commit does.
type batchStore struct {
	replica.StateMachine
	cost *atomic.Int64
}

func (s batchStore) ApplyEntries(entries []core.Entry) [][]byte {
	time.Sleep(time.Duration(s.cost.Load()))
	return make([][]byte, len(entries))
}

// Smaller batches are no faster, so no load may be refused.
func TestOverheadOfBatchesIsNoOverload(t *testing.T) {
	testsize.Slow(t)
	const ms, calls = time.Millisecond, 1000
	for name, load := range map[string]struct {
		cost, timeout time.Duration
		atFollower    bool
	}{
		"170 ms":        {cost: 170 * ms, timeout: 5000 * ms},
		"600 ms":        {cost: 600 * ms, timeout: 10000 * ms},
		"at a follower": {cost: 150 * ms, timeout: 1500 * ms, atFollower: true},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				c := &slowCluster{lab: l}
				c.leader, c.follower = l.startThree(func(config *Config) {
					config.Machine = batchStore{config.Machine, &c.costs[config.ID]}
					config.SegmentBytes = 1 << 20
				})
				at := c.leader
				if load.atFollower {
					at = c.follower
				}
				c.must(c.increment(at, time.Second))
				c.setCost(load.cost)

				var got outcomes
				var callers sync.WaitGroup
				for range calls {
					callers.Go(func() { got.note(c.increment(at, load.timeout)) })
					time.Sleep(10 * ms)
				}
				callers.Wait()
				if got.applied.Load() != calls {
					t.Error(&got)
				}
			})
		})
	}
}

// The commands of callers that give up without a deadline leave the leader's queue.
func TestCanceledCallsLeaveNoBacklog(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		c.setCost(5 * time.Millisecond)
		var calls sync.WaitGroup
		for range 60 {
			ctx, cancel := context.WithCancel(c.t.Context())
			for range 50 {
				calls.Go(func() { _, _ = c.leader.Propose(ctx, nil) })
				calls.Go(func() { _, _ = c.follower.Submit(ctx, nil) })
			}
			time.Sleep(50 * time.Millisecond)
			cancel()
		}
		calls.Wait()
		time.Sleep(time.Second)
		c.wantServed(100 * time.Millisecond)
	})
}

// Callers without a near deadline all succeed, and reads are served meanwhile.
func TestPatientCallersSucceed(t *testing.T) {
	const n = 1000
	command := kv.AppendCommand(nil, &incrementN)
	for name, call := range map[string]func(c *slowCluster, done func(error)){
		"Submit": func(c *slowCluster, done func(error)) { go func() { done(c.increment(c.follower, time.Minute)) }() },
		"ProposeAsync": func(c *slowCluster, done func(error)) {
			c.must(c.leader.ProposeAsync(command, func(_ Result, err error) { done(err) }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, func(c *slowCluster) {
				c.setCost(5 * time.Millisecond)
				var got outcomes
				for range n {
					call(c, got.note)
				}
				for range 10 {
					time.Sleep(500 * time.Millisecond)
					c.must(c.leader.Barrier(c.within(1500 * time.Millisecond)))
				}
				if got.applied.Load() != n {
					t.Error(&got)
				}
			})
		})
	}
}

// A long way to the quorum is no overload, even if it takes most of the callers' time.
func TestDistanceRefusesNoCaller(t *testing.T) {
	const roundTrip, n = 150 * time.Millisecond, 100
	for _, timeout := range []time.Duration{4 * roundTrip, 10 * roundTrip} {
		inLab(t, func(l *lab) {
			c := &slowCluster{lab: l}
			c.leader, c.follower = l.startThree(newWAN(roundTrip).connect)
			time.Sleep(3 * time.Second) // for all connections
			c.must(c.increment(c.follower, time.Minute))

			var got outcomes
			var calls sync.WaitGroup
			for range n {
				calls.Go(func() { got.note(c.increment(c.follower, timeout)) })
				time.Sleep(20 * time.Millisecond)
			}
			calls.Wait()
			if got.applied.Load() != n {
				t.Errorf("with a timeout of %v, %v", timeout, &got)
			}
		})
	}
}

// After a burst, a round trip of any length must not delay later commands.
func TestBurstLeavesNoThrottle(t *testing.T) {
	const n = 200
	for _, roundTrip := range []time.Duration{35 * time.Millisecond, 70 * time.Millisecond, 150 * time.Millisecond} {
		inLab(t, func(l *lab) {
			c := &slowCluster{lab: l}
			c.leader, c.follower = l.startThree(newWAN(roundTrip).connect)
			time.Sleep(3 * time.Second) // for all connections

			var calls sync.WaitGroup
			offer := func(count int, pause time.Duration, got *outcomes) {
				for range count {
					calls.Go(func() { got.note(c.increment(c.leader, roundTrip*5/2)) })
					time.Sleep(pause)
				}
			}
			var early, late outcomes
			offer(2*n, 0, &early)
			offer(n, 5*time.Millisecond, &early)
			offer(n, 5*time.Millisecond, &late)
			calls.Wait()
			if late.applied.Load() != n {
				t.Errorf("with a round trip of %v, %v", roundTrip, &late)
			}
		})
	}
}

// One slow command says nothing about the next ones, so the callers that have waited for it are served.
func TestStallRefusesNoCaller(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		c.wantServed(time.Second)
		var got outcomes
		var calls sync.WaitGroup
		call := func() { got.note(c.increment(c.leader, 1500*time.Millisecond)) }
		c.setCost(time.Second)
		calls.Go(call)
		time.Sleep(100 * time.Millisecond)

		c.setCost(0)
		for range 300 {
			calls.Go(call)
		}
		calls.Wait()
		if got.applied.Load() != 301 {
			t.Error(&got)
		}
	})
}

// The next leader's log proves that queued commands were lost, so their callers move to that leader.
func TestWaitingCallersSurviveAFailover(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		c.setCost(5 * time.Millisecond)
		var here, forwarded outcomes
		var calls sync.WaitGroup
		for i := range 500 {
			calls.Go(func() {
				_, err := c.follower.Submit(c.within(time.Minute), fmt.Append(nil, i))
				forwarded.note(err)
			})
			calls.Go(func() {
				if _, err := c.leader.Propose(c.t.Context(), nil); !errors.Is(err, ErrClosed) {
					here.note(err)
				}
			})
		}
		time.Sleep(time.Second)
		c.stop(c.leader.config.ID)
		calls.Wait()

		const inLog = 2 * 80 // the batch that is being applied, and the backlog
		if here.unknown.Load()+forwarded.unknown.Load() > inLog || forwarded.refused.Load() > 0 {
			t.Errorf("at the leader, %v; at the follower, %v", &here, &forwarded)
		}
	})
}
