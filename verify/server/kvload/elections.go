package kvload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// election is two clients that campaign, and one that observes them.
type election struct {
	*workload
	history *history
	client  *goClient
	key     string
	ttl     time.Duration
	terms   caller.Ledger
	// The workload's lock guards observed, the number of the key's changes that the observer has passed, and sees.
	observed int
	sees     string
}

// startElection holds an election in a third of the runs, which have no other locks.
func (l *workload) startElection(ctx context.Context, h *history, c *goClient) {
	if l.world.Plan.Seed%3 != 1 {
		return
	}
	e := &election{workload: l, history: h, client: c, key: caller.LockKeyPrefix + h.cluster.Name + ":election",
		ttl: time.Duration(900+l.world.NewRandom().IntN(1000)) * time.Millisecond}
	l.mu.Lock()
	l.elections = append(l.elections, e)
	l.mu.Unlock()
	l.world.Go(e.observe)
	l.world.Go(func() {
		var candidates sync.WaitGroup
		for _, name := range []string{"first", "second"} {
			candidates.Go(func() { e.campaign(ctx, name) })
		}
		candidates.Wait()
		if err := e.terms.Check(); err != nil {
			l.world.Fail(plan.MutualExclusion, err.Error())
		}
	})
}

var errTermOver = errors.New("the term is over")

func (e *election) campaign(ctx context.Context, name string) {
	random := e.world.NewRandom()
	for serversim.Sleep(ctx, 4*e.world.Pause(random)) && !e.history.cluster.Ended() {
		active, cancel := e.world.UntilIdle(ctx)
		led, lost := false, false
		options := client.LockOptions{TTL: e.ttl, Value: []byte(name)}
		err := e.client.Campaign(active, e.key, options,
			func(term context.Context, l *client.Lock) error {
				e.lead(term, l, name, time.Duration(random.Int64N(int64(2*e.ttl))))
				led, lost = true, errors.Is(context.Cause(l.Context()), client.ErrLockLost)
				return errTermOver
			})
		cancel()
		if err == nil || (errors.Is(err, errTermOver) && (!led || lost)) {
			e.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("Campaign has returned %v; the client has led: %t, and lost its lock: %t", err, led, lost))
		}
	}
}

// lead holds office for a while, or until the term's context ends.
func (e *election) lead(term context.Context, l *client.Lock, name string, length time.Duration) {
	hold := caller.Hold{Client: name, Token: l.Token(), From: e.world.Now(), Until: -1}
	holder, err := e.client.Holder(term, e.key)
	if err == nil && term.Err() == nil && string(holder.Value) != name && !e.history.cluster.Ended() {
		e.world.Fail(plan.MutualExclusion, fmt.Sprintf("the %s candidate leads, but the holder is %q", name, holder.Value))
	}
	for term.Err() == nil && hold.Until < hold.From+length && !e.history.cluster.Ended() {
		hold.Until = e.world.Now()
		time.Sleep(e.ttl / 20)
	}
	e.terms.Add(hold)
}

// holders returns the values that the election's key has had, beginning with none. The caller holds the lock.
func (e *election) holders() []string {
	all := []string{""}
	for _, c := range e.history.changes {
		if c.key == e.key && c.value != all[len(all)-1] {
			all = append(all, c.value)
		}
	}
	return all
}

// observe checks that Observe yields holders in their order, each at most once.
func (e *election) observe() {
	for ctx := e.world.Context(); !e.history.cluster.Ended() && serversim.Sleep(ctx, 100*time.Millisecond); {
		step := 0 // a new call begins with the current holder
		for holder, err := range e.client.Observe(ctx, e.key) {
			if err != nil || e.history.cluster.Ended() {
				break
			}
			var value string
			if holder.ID != "" {
				value = holder.ID + " " + string(holder.Value)
			}
			e.mu.Lock()
			ahead := e.holders()[e.observed+step:]
			e.sees = value
			if at := slices.Index(ahead, value); at >= 0 {
				e.observed, step = e.observed+step+at, 1
			} else if value != "" { // a read finds that the key has expired before an entry removes it
				e.world.Fail(plan.Watches, fmt.Sprintf("Observe has yielded %q, and the holders still to come are %q", value, ahead))
			}
			e.mu.Unlock()
		}
	}
}

// settled returns nil once the observer knows the last holder. The caller holds the lock.
func (e *election) settled() error {
	if all := e.holders(); e.sees != all[len(all)-1] {
		return fmt.Errorf("the observer of an election still sees %q instead of %q", e.sees, all[len(all)-1])
	}
	return nil
}

// tryLock takes a lock that no other client wants. Sometimes its key is then deleted or overwritten.
func (c *goClient) tryLock(u *user) {
	ctx, cancel := context.WithTimeout(u.world.Context(), 3*time.Second)
	defer cancel()
	key, options := fmt.Sprint(caller.LockKeyPrefix, u.history.cluster.Name, ":", u.Random.Uint32()), client.LockOptions{TTL: time.Second}
	tried := u.world.Now()
	l, err := c.TryLock(ctx, key, options)
	expect := func(ok bool, what string, err error) {
		if !ok && !u.history.cluster.Ended() {
			u.world.Fail(plan.MutualExclusion, fmt.Sprintf("the lock %s, which no other client uses: %s: %v", key, what, err))
		}
	}
	expect(!errors.Is(err, client.ErrLocked), "TryLock has failed", err)
	if err != nil {
		return
	}
	left := time.Until(l.Deadline())
	expect(left < options.TTL && (left > 0 || l.Context().Err() != nil), fmt.Sprint("its deadline is in ", left), nil)

	// fence reports whether the store has judged the lock's condition, and whether that holds.
	fence := func() (known, holds bool) {
		r, err := c.Do(ctx, &kv.Command{Op: kv.OpTxn, Conditions: []kv.Condition{l.Condition()}})
		return err == nil, r.Status == kv.StatusOK
	}
	switch variant := u.Random.IntN(4); variant {
	case 0, 1:
		again, err := c.TryLock(ctx, key, options)
		expect(err != nil || l.Context().Err() != nil, "it was taken twice", err)
		if err == nil {
			_ = again.Unlock(ctx)
		}
		known, holds := fence()
		expect(!known || holds || l.Context().Err() != nil, "its condition fails while it is held", nil)
		held := l.Context().Err() == nil
		began := u.world.Now()
		err = l.Unlock(ctx)
		expect(l.Context().Err() != nil, "its context outlives Unlock", err)
		expect(errors.Is(err, client.ErrLockLost) != held || u.world.Now()-began > options.TTL/5, "Unlock is wrong about a loss", err)
		if err == nil {
			known, holds = fence()
			expect(!known || !holds, "its condition holds after Unlock", nil)
			err = l.Unlock(ctx)
			expect(!errors.Is(err, client.ErrLockLost), "a second Unlock reports a loss", err)
		}
	default:
		_, err := c.PutFor(ctx, key, []byte("taken"), time.Minute)
		taken, takenAt := err == nil, u.world.Now()
		if variant == 2 {
			serversim.Sleep(l.Context(), options.TTL)
			expect(!taken || u.world.Now()-takenAt < options.TTL, "its context outlives its key", nil)
		}
		err = l.Unlock(ctx)
		expect(!taken || err != nil || u.world.Now()-tried > options.TTL/2, "Unlock has missed that its key was overwritten", err)
		holder, err := c.Holder(ctx, key)
		expect(!taken || err != nil || (holder.ID == "foreign" && string(holder.Value) == "taken"), "Unlock has removed another value", err)
	}
}
