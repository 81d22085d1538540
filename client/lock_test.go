package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

// startStore returns a client of a real replica.
func startStore(t *testing.T) *client.Client {
	machine := kv.New(kv.DefaultLimits())
	changes := kvserver.NewChanges(machine)
	web := httptest.NewServer(kvserver.New(servertest.Start(t, machine)[0], kvserver.Options{Changes: changes}))
	t.Cleanup(web.Close)
	t.Cleanup(changes.Close)
	c, err := client.New(client.Config{Addresses: []string{web.Listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// locked is the manual's example.
func locked(ctx context.Context, c *client.Client, work func(context.Context, uint64) error) error {
	l, err := c.Lock(ctx, "locks/helm", client.LockOptions{TTL: time.Hour})
	if err != nil {
		return err
	}
	err = work(l.Context(), l.Token())
	return errors.Join(err, l.Unlock(ctx))
}

// With a TTL of an hour, only the watch can wake the waiters.
func TestLockExcludesAndTokensGrow(t *testing.T) {
	c := startStore(t)
	var all sync.WaitGroup
	const clients, rounds = 4, 5
	for range clients {
		all.Go(func() {
			for range rounds {
				err := locked(t.Context(), c, func(ctx context.Context, token uint64) error {
					value, _, _ := c.Get(ctx, "log")
					var count, last uint64
					_, _ = fmt.Sscan(string(value), &count, &last)
					if token <= last {
						return fmt.Errorf("token %d after %d", token, last)
					}
					_, err := c.Put(ctx, "log", fmt.Append(nil, count+1, token))
					return err
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	value, _, err := c.Get(t.Context(), "log")
	var count int
	_, _ = fmt.Sscan(string(value), &count)
	if count != clients*rounds {
		t.Errorf("%d updates have survived (%v)", count, err)
	}
}

func TestLockWaitsForAKeyToExpire(t *testing.T) {
	c, ctx := startStore(t), t.Context()
	opts := client.LockOptions{TTL: time.Hour}
	if _, err := c.Put(ctx, "helm", []byte("set by hand")); err != nil {
		t.Fatal(err)
	}
	if h, err := c.Holder(ctx, "helm"); h.ID != "foreign" || string(h.Value) != "set by hand" {
		t.Errorf("Holder: %+v, %v", h, err)
	}
	if _, err := c.TryLock(ctx, "helm", opts); !errors.Is(err, client.ErrLocked) {
		t.Errorf("TryLock: %v", err)
	}
	brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := c.Lock(brief, "helm", opts); err == nil || brief.Err() == nil {
		t.Errorf("Lock with a deadline: %v", err)
	}
	if err := c.Expire(ctx, "helm", 200*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	l, err := c.Lock(ctx, "helm", opts)
	if err != nil {
		t.Fatal(err)
	}
	fenced := &kv.Command{Op: kv.OpTxn, Conditions: []kv.Condition{l.Condition()}, Writes: []kv.TxnWrite{{Op: kv.OpPut}}}
	for _, want := range []kv.Status{kv.StatusOK, kv.StatusConflict} {
		if r, err := c.Do(ctx, fenced); r.Status != want {
			t.Errorf("a fenced write: got %v (%v), want %v", r.Status, err, want)
		}
		if err := l.Unlock(ctx); err != nil {
			t.Error(err)
		}
	}
}

func TestLockRefusesBadOptions(t *testing.T) {
	c := startStore(t)
	for name, ttl := range map[string]time.Duration{"": 0, "short": time.Millisecond, "negative": -1} {
		if _, err := c.Lock(t.Context(), name, client.LockOptions{TTL: ttl}); !errors.Is(err, kv.ErrBadCommand) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// campaign is the manual's example.
func campaign(ctx context.Context, c *client.Client, address string, serve func(context.Context, uint64) error) error {
	opts := client.LockOptions{Value: []byte(address)}
	return c.Campaign(ctx, "leaders/scheduler", opts, func(ctx context.Context, l *client.Lock) error {
		return serve(ctx, l.Token())
	})
}

// Each candidate leads until the observer has seen it.
func TestObserveFollowsAnElection(t *testing.T) {
	c := startStore(t)
	var all sync.WaitGroup
	var resign []context.CancelFunc
	var seen []string
	leading := make(chan struct{})
	for h, err := range c.Observe(t.Context(), "leaders/scheduler") {
		if err != nil {
			t.Fatal(err)
		}
		for i := len(resign); i < 3; i++ {
			ctx, cancel := context.WithCancel(t.Context())
			resign = append(resign, cancel)
			all.Go(func() {
				err := campaign(ctx, c, strconv.Itoa(i), func(ctx context.Context, _ uint64) error {
					leading <- struct{}{}
					<-ctx.Done()
					return io.EOF
				})
				if err != io.EOF {
					t.Errorf("Campaign: %v", err)
				}
			})
		}
		if i, err := strconv.Atoi(string(h.Value)); err == nil {
			<-leading // the watch can be faster than the reply to the candidate
			resign[i]()
		}
		if seen = append(seen, string(h.Value)); len(seen) == 7 {
			break
		}
	}
	all.Wait()
	slices.Sort(seen)
	if !slices.Equal(seen, []string{"", "", "", "", "0", "1", "2"}) {
		t.Errorf("the observer has seen %q", seen)
	}
}
