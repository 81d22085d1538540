package kvload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

func isLock(key string) bool {
	return strings.HasPrefix(key, caller.LockKeyPrefix) || strings.HasPrefix(key, kvapi.TicketPrefix)
}

// startLocks lets clients contend for locks in every third run. The other runs keep their idle periods.
func (l *workload) startLocks(ctx context.Context, h *history) {
	if l.world.Plan.Seed%3 != 0 {
		return
	}
	random := l.world.NewRandom()
	contest := &caller.Contest{
		Name: h.cluster.Name, TTL: time.Duration(500+random.IntN(1500)) * time.Millisecond,
		Now: l.world.Now, Valid: func() bool { return !h.cluster.Ended() }, Dial: h.cluster.Dial,
		NewClient: func(dial caller.DialFunc) (*client.Client, error) {
			return client.New(client.Config(l.world.ClientConfig(dial, simclient.Addresses()...)))
		},
		NewRedis: func() *respclient.Conn { return &l.newUser(h, "").Redis },
		Pause: func(ctx context.Context) bool {
			for serversim.Sleep(ctx, 2*l.world.Pause(l.world.NewRandom())) && !h.cluster.Ended() {
				if !l.world.ReadOnly() {
					return true
				}
			}
			return false
		},
	}

	// The last client keeps one habit, because a single patient call could clean up for all others.
	wait := random.IntN(2) == 0
	timeout := 40*l.world.Plan.Latency + 10*l.world.Plan.SyncTime + 50*time.Millisecond<<random.IntN(6)
	l.mu.Lock()
	h.attemptLock = func(ctx context.Context) error { return contest.Attempt(ctx, wait, timeout) }
	l.mu.Unlock()

	l.world.Go(func() {
		var err error
		for err == nil && ctx.Err() == nil && !h.cluster.Ended() {
			active, cancel := l.world.UntilIdle(ctx)
			var rival sync.WaitGroup
			rival.Go(func() { jumpQueue(active, contest) })
			err = contest.Run(active)
			cancel()
			rival.Wait()
		}
		violation := contest.Check()
		l.world.Logf("locks: %d native holds, %d of them lost, and %d through Redis", contest.Native.Len(),
			contest.Lost.Load(), contest.Redis.Len())
		if err := errors.Join(err, violation, l.checkOrder(h, contest), l.checkTakeovers(h, contest)); err != nil {
			l.world.Fail(plan.MutualExclusion, err.Error())
		}
	})
}

// jumpQueue ignores the queue, and tries to take the native lock as soon as it is released. Its write then races with the
// first waiter, which the same release has woken. It ignores errors, because checkTakeovers reads the state's changes.
func jumpQueue(ctx context.Context, contest *caller.Contest) {
	c, err := contest.NewClient(contest.Dial)
	if err != nil {
		return // Contest.Run reports the same error
	}
	defer c.Close()

	key := []byte(contest.NativeKey())
	attempt := func() {
		ctx, cancel := context.WithTimeout(ctx, contest.TTL)
		defer cancel()
		holder, err := c.Do(ctx, &kv.Command{Op: kv.OpGet, Key: key})
		if err != nil || holder.Version == 0 {
			return
		}
		for change, err := range c.Watch(ctx, client.WatchOptions{Key: string(key), From: holder.Index + 1}) {
			if err != nil || change.Gone != "" {
				break
			}
		}
		value := fmt.Appendf(nil, "%016x%016x ", rand.Uint64(), rand.Uint64())
		_, _ = c.DoFor(ctx, &kv.Command{Op: kv.OpCompareAndSet, Key: key, Value: value}, contest.TTL/5)
	}
	for contest.Pause(ctx) {
		attempt()
	}
}

// takeFreeLock returns nil once a client has taken the lock that the others have abandoned.
func (l *workload) takeFreeLock(h *history) error {
	l.mu.Lock()
	attempt := h.attemptLock
	l.mu.Unlock()
	if attempt == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(l.world.Context(), 10*time.Second)
	defer cancel()
	if err := attempt(ctx); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	h.attemptLock = nil
	return nil
}

// checkTakeovers checks that the native lock passes to another holder only after its key was deleted or has expired. The
// key's value identifies the holder. The ledger misses a takeover if the first holder never learns that it had the lock.
func (l *workload) checkTakeovers(h *history, contest *caller.Contest) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := contest.NativeKey()
	var previous *change
	for i := range h.changes {
		c := &h.changes[i]
		if c.key != name {
			continue
		}

		held := previous != nil && previous.gone == ""
		if held && c.gone == "" && c.value != previous.value {
			return fmt.Errorf("a lock that was held has been overwritten: %v, and then %v", previous, c)
		}
		previous = c
	}
	return nil
}

// checkOrder checks that no client has overtaken a waiter whose ticket was in the queue before the client arrived.
func (l *workload) checkOrder(h *history, contest *caller.Contest) error {
	holds := map[uint64]caller.Hold{}
	for _, hold := range contest.Native.Holds() {
		holds[hold.Token] = hold
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	name := contest.NativeKey()
	queue := string(kvapi.LockQueue([]byte(name)))
	type ticket struct {
		key    string
		since  time.Duration
		called bool
	}
	var waiting []ticket
	served, called := 0, 0
	for i, c := range h.changes {
		at := slices.IndexFunc(waiting, func(t ticket) bool { return t.key == c.key })
		switch hold := holds[c.version]; {
		case at >= 0 && c.gone != "":
			waiting = slices.Delete(waiting, at, at+1)
		case at >= 0:
			waiting[at].called = c.value[0] == kvapi.TicketCalled
			if waiting[at].called {
				called++
			}
		case c.gone == "" && strings.HasPrefix(c.key, queue):
			waiting = append(waiting, ticket{key: c.key, since: h.times[i]})
		case c.gone == "" && c.key == name && hold.Asked != 0:
			for _, t := range waiting {
				// A called ticket may have expired, although no entry has removed it yet.
				next := slices.IndexFunc(h.changes[i:], func(c change) bool { return c.key == t.key })
				if t.since < hold.Asked && !(t.called && (next < 0 || h.changes[i+next].gone == kv.GoneExpired)) {
					return fmt.Errorf("%v began to wait at %.4f s, and has overtaken %s, which had waited since %.4f s",
						hold, hold.Asked.Seconds(), t.key, t.since.Seconds())
				}
			}
			served += min(len(waiting), 1)
		}
	}
	l.world.Logf("locks: %d holds from the queue, and %d called tickets", served, called)
	return nil
}
