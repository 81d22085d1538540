package server

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestLeaderDoesNotYieldToAReplicaThatOutrunsTheMajority(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		term := c.status(c.leader).Term
		c.setCost(20 * time.Millisecond)
		c.costs[c.third().config.ID].Store(int64(5 * time.Millisecond))
		c.keepCalling(32, 8*time.Second, func() error { return c.increment(c.follower, 5*time.Second) })
		c.wantLeader(c.leader, term)
	})
}

func TestChangeOfLeaderLeavesNoWriteUnknown(t *testing.T) {
	for name, change := range map[string]func(*slowCluster){
		"a yield":    func(c *slowCluster) { c.costs[c.leader.config.ID].Store(int64(25 * time.Millisecond)) },
		"a transfer": func(c *slowCluster) { c.must(c.leader.Transfer(c.within(time.Minute), 0)) },
		"a shutdown": func(c *slowCluster) { c.must(c.leader.Shutdown(c.within(time.Minute))) },
	} {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, func(c *slowCluster) {
				c.setCost(10 * time.Millisecond)
				var load sync.WaitGroup
				defer load.Wait()
				load.Go(func() {
					var serial atomic.Int64
					got := c.keepCalling(50, 6*time.Second, func() error {
						_, err := c.follower.Submit(c.t.Context(), fmt.Append(nil, serial.Add(1)))
						return err
					})
					if lead := c.follower.Leadership(); got.refused.Load()+got.unknown.Load() > 0 || lead.Leader == c.leader.config.ID {
						t.Errorf("%v; replica %d leads after replica %d", got, lead.Leader, c.leader.config.ID)
					}
				})
				time.Sleep(time.Second)
				change(c)
			})
		})
	}
}

func TestOperatorCanTransferOverSlowDisks(t *testing.T) {
	inSlowDiskCluster(t, func(c *slowCluster, syncTime *atomic.Int64) {
		syncTime.Store(int64(200 * time.Millisecond))
		c.offer(c.leader, 10, 2*time.Second, time.Minute)
		c.must(c.leader.Transfer(c.within(time.Minute), c.follower.config.ID))

		// This leader has committed no command, and the timeouts are as usual again.
		time.Sleep(5 * time.Second)
		c.must(c.follower.Transfer(c.within(time.Minute), c.third().config.ID))
	})
}

func TestShutdownLeavesNoWriteOfItsOwnCallersUnknown(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		c.setCost(10 * time.Millisecond)
		var load sync.WaitGroup
		defer load.Wait()
		for range 100 {
			load.Go(func() {
				var err error
				for err == nil {
					err = c.increment(c.leader, time.Minute)
				}
				if !errors.Is(err, ErrClosed) {
					t.Errorf("a write ends with %v", err)
				}
			})
		}
		time.Sleep(2 * time.Second)
		c.must(c.leader.Shutdown(c.within(time.Minute)))
	})
}
