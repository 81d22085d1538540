package server

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// The links carry 250 commands a second, and callers offer twice as many.
func TestOverloadOfTheLinksEndsWithTheLoad(t *testing.T) {
	testsize.Slow(t)
	t.Run("at the leader", func(t *testing.T) { overloadLinks(t, false) })
	t.Run("at a follower", func(t *testing.T) { overloadLinks(t, true) })
}

func overloadLinks(t *testing.T, forwarded bool) {
	inLab(t, func(l *lab) {
		const rate, commandBytes, duration = 1_000_000, 4000, 8 * time.Second
		at, follower := l.startThree(padded(0), narrowTo("", rate, new(atomic.Int64)))
		if forwarded {
			at = follower
		}

		command := noise(commandBytes)
		submit := func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
			defer cancel()
			_, err := at.Submit(ctx, command)
			return err
		}

		var got outcomes
		var calls sync.WaitGroup
		for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
			calls.Go(func() { got.note(submit(1500 * time.Millisecond)) })
		}
		calls.Wait()

		possible := int64(rate / commandBytes * duration.Seconds())
		if got.applied.Load() < possible*9/10 || got.unknown.Load() > possible/20 {
			t.Errorf("of %d possible, %v", possible, &got)
		}
		l.must(submit(300 * time.Millisecond))
	})
}

// The calls that wait would take the links several times as long as they have left.
func TestQueuedCallsDoNotFloodANewLeader(t *testing.T) {
	testsize.Slow(t)
	t.Run("at the old leader", func(t *testing.T) { transferUnderOverload(t, false) })
	t.Run("at the new leader", func(t *testing.T) { transferUnderOverload(t, true) })
}

func transferUnderOverload(t *testing.T, forwarded bool) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree(padded(0), narrowTo("", 1_000_000, new(atomic.Int64)))
		at := leader
		if forwarded {
			at = follower
		}
		l.write(at, 1)
		command := noise(8000)

		var got outcomes
		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() {
				_, err := at.Submit(l.within(4*time.Second), command)
				got.note(err)
			})
			time.Sleep(2 * time.Millisecond)
		}
		l.must(leader.Transfer(l.within(2*time.Second), l.status(follower).ID))
		calls.Wait()

		if got.unknown.Load() > 100 {
			t.Error(&got)
		}
	})
}

// The same callers keep the link to the leader full. Each waits for about a second of its five.
func TestCongestedFollowerServesItsCallersInOrder(t *testing.T) {
	testsize.Slow(t)
	inLab(t, func(l *lab) {
		c := &slowCluster{lab: l}
		_, follower := l.startThree(padded(0), narrowTo("", 2_000_000, new(atomic.Int64)))
		l.write(follower, 1)
		command := noise(32_000)
		got := c.keepCalling(64, 12*time.Second, func() error {
			ctx, cancel := context.WithTimeout(l.t.Context(), 5*time.Second)
			defer cancel()
			_, err := follower.Submit(ctx, command)
			return err
		})
		if got.refused.Load()+got.unknown.Load() > 0 {
			t.Error(got)
		}
	})
}

// Each sync takes as long whatever its size, so a larger window costs nothing.
func TestWindowGrowsOverSlowSyncs(t *testing.T) {
	testsize.Slow(t)
	inSlowDiskCluster(t, func(c *slowCluster, syncTime *atomic.Int64) {
		const clients, syncs = 64, 30
		const each = 250 * time.Millisecond
		syncTime.Store(int64(each))
		got := c.keepCalling(clients, syncs*each, func() error { return c.putLarge(c.leader) })

		// A call waits for the sync in progress, and for its own.
		if possible := int64(clients * syncs / 2); got.applied.Load() < possible*2/3 || got.refused.Load() > 0 {
			t.Errorf("of %d possible, %v", possible, got)
		}
	})
}

// Each batch fills the smallest window several times, so no commit shows the latency alone unless the window probes for it.
func TestLargeBatchesKeepTheirRateOverALongRoundTrip(t *testing.T) {
	inLab(t, func(l *lab) {
		const roundTrip, batches = 230 * time.Millisecond, 20
		network := newWAN(time.Millisecond)
		leader, _ := l.startThree(padded(0), network.connect)
		l.write(leader, 1)
		network.setRoundTrip(roundTrip)

		batch := slices.Repeat([][]byte{noise(32 << 10)}, 32)
		began := time.Now()
		for range batches {
			answers := make(chan error, len(batch))
			l.must(leader.ProposeBatch(batch, func(_ int, _ Result, err error) { answers <- err }))
			for range batch {
				l.must(<-answers)
			}
		}
		if trips := time.Since(began) / roundTrip; trips > batches+3 {
			t.Errorf("%d batches take %d round trips", batches, trips)
		}
	})
}

var largePut = kv.AppendCommand(nil, new(put("key", string(make([]byte, 32<<10)))))

func (c *slowCluster) putLarge(s *Server) error {
	_, err := s.Submit(c.within(time.Minute), largePut)
	return err
}

// The window must not hide the proposals from the core, which refuses them.
func TestStalledDisksRefuseWritesBeyondTheWindow(t *testing.T) {
	inSlowDiskCluster(t, func(c *slowCluster, syncTime *atomic.Int64) {
		// One slow commit of many bytes narrows the window.
		syncTime.Store(int64(time.Second))
		c.must(c.leader.ProposeBatch(slices.Repeat([][]byte{largePut}, 12), func(int, Result, error) {}))
		time.Sleep(3 * time.Second)

		syncTime.Store(int64(time.Hour))
		var got outcomes
		for range 100 {
			go func() { got.note(c.putLarge(c.leader)) }()
		}
		time.Sleep(6 * time.Second)
		if got.refused.Load() < 50 {
			t.Error(&got)
		}
	})
}
