package server

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// pauseDisks holds all syncs for 900 ms in every two seconds, until the time is over.
func pauseDisks(syncTime *atomic.Int64, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(1100 * time.Millisecond) {
		syncTime.Store(int64(time.Hour))
		time.Sleep(900 * time.Millisecond)
		syncTime.Store(0)
	}
}

func (c *slowCluster) readAt(s *Server) error {
	query := kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: incrementN.Key})
	_, err := s.Read(c.within(time.Minute), query, Linearizable)
	return err
}

func TestPausesOfCommitsLeaveTheStateMachineBusy(t *testing.T) {
	testsize.Slow(t)
	inSlowDiskCluster(t, func(c *slowCluster, syncTime *atomic.Int64) {
		c.setCost(20 * time.Millisecond)
		var load sync.WaitGroup
		defer load.Wait()
		load.Go(func() { pauseDisks(syncTime, 24*time.Second) })
		load.Go(func() { c.offer(c.leader, 70, 24*time.Second, time.Minute) })

		time.Sleep(4 * time.Second)
		before := c.status(c.leader).Applied
		time.Sleep(20 * time.Second)
		if applied := c.status(c.leader).Applied - before; applied < 900 {
			t.Errorf("%d commands were applied in the time for 1000", applied)
		}
	})
}

func TestReadsWaitForTheEntriesOfASlowCommit(t *testing.T) {
	testsize.Slow(t)
	inSlowDiskCluster(t, func(c *slowCluster, syncTime *atomic.Int64) {
		c.setCost(18 * time.Millisecond)
		var load sync.WaitGroup
		defer load.Wait()
		load.Go(func() { pauseDisks(syncTime, 10*time.Second) })
		load.Go(func() { c.offer(c.leader, 50, 10*time.Second, time.Minute) })

		for range 100 {
			time.Sleep(100 * time.Millisecond)
			load.Go(func() {
				if err := errors.Join(c.readAt(c.leader), c.readAt(c.follower)); err != nil {
					t.Error(err)
				}
			})
		}
	})
}

func TestStuckStateMachineRefusesReads(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		c.costs[c.follower.config.ID].Store(int64(20 * time.Second))
		c.must(c.increment(c.leader, time.Second))
		time.Sleep(100 * time.Millisecond) // for the follower to begin it
		c.costs[c.follower.config.ID].Store(0)

		var first sync.WaitGroup // it is handed to the state machine, and so waits for it
		defer first.Wait()
		first.Go(func() { _ = c.readAt(c.follower) })
		time.Sleep(100 * time.Millisecond)

		began := time.Now()
		refused, _ := errors.AsType[*RefusedError](c.readAt(c.follower))
		if refused == nil || refused.Reason != core.RefusedTimeout || time.Since(began) > 2*time.Second {
			t.Errorf("after %v, the refusal is %v", time.Since(began), refused)
		}
	})
}

// The other disks are too slow for a transfer within an election timeout.
func TestLeaderWithAHungDiskHandsOverToSlowDisks(t *testing.T) {
	inLab(t, func(l *lab) {
		c, hung := &slowCluster{lab: l}, new(atomic.Uint64)
		defer hung.Store(0)
		c.leader, c.follower = l.startThree(l.hookStorage(func(id core.ReplicaID) hookedStorage {
			return hookedStorage{sync: func() error {
				if hung.Load() != 0 {
					time.Sleep(250 * time.Millisecond)
				}
				for hung.Load() == uint64(id) {
					time.Sleep(10 * time.Millisecond)
				}
				return nil
			}}
		}))

		hung.Store(uint64(c.leader.config.ID))
		c.offer(c.follower, 20, 8*time.Second, 2*time.Second)
		if got := c.offer(c.follower, 20, 2*time.Second, 2*time.Second); got.applied.Load() != 40 {
			t.Error(got)
		}
	})
}
