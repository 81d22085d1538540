package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redis/redis_rate/v10"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/throttled/throttled/v2"
	goredisstore "github.com/throttled/throttled/v2/store/goredisstore.v9"
	"github.com/ulule/limiter/v3"
	limiterstore "github.com/ulule/limiter/v3/drivers/store/redis"
)

// A rate limiter allows quota requests an hour, and gets requests from each of several clients at once.
const quota, requests, limitedClients = 20, 10, 5

func goLibraries() []library {
	with := func(check func(context.Context, *redis.Client) error) func(context.Context, string) error {
		return func(ctx context.Context, address string) error {
			client := redis.NewClient(&redis.Options{Addr: address})
			defer client.Close()
			return check(ctx, client)
		}
	}
	return []library{
		{"redsync", "lock", module("github.com/go-redsync/redsync/v4")(), with(checkRedsync)},
		{"bsm/redislock", "lock", module("github.com/bsm/redislock")(), with(checkRedislock)},
		{"redis_rate", "rate limit", module("github.com/go-redis/redis_rate/v10")(), with(checkRedisRate)},
		{"ulule/limiter", "rate limit", module("github.com/ulule/limiter/v3")(), with(checkLimiter)},
		{"throttled", "rate limit", module("github.com/throttled/throttled/v2")(), with(checkThrottled)},
	}
}

// together runs f in n goroutines.
func together(n int, f func(i int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// checkLock has several clients acquire, extend and release one lock, and checks that it never has two holders.
func checkLock(acquire func() (extend, release func() error, err error)) error {
	var holders atomic.Int32
	return together(4, func(int) error {
		for range 3 {
			extend, release, err := acquire()
			if err != nil {
				return err
			}
			if holders.Add(1) > 1 {
				return errors.New("two clients hold the lock")
			}
			err = extend()
			holders.Add(-1)
			if err := errors.Join(err, release()); err != nil {
				return err
			}
			if release() == nil {
				return errors.New("the lock was released twice")
			}
		}
		return nil
	})
}

func checkRedsync(ctx context.Context, client *redis.Client) error {
	locks := redsync.New(goredis.NewPool(client))
	confirmed := func(f func() (bool, error)) func() error {
		return func() error {
			if ok, err := f(); !ok {
				return errors.Join(errors.New("not confirmed"), err)
			}
			return nil
		}
	}
	return checkLock(func() (extend, release func() error, err error) {
		m := locks.NewMutex("lock")
		return confirmed(m.Extend), confirmed(m.Unlock), m.LockContext(ctx)
	})
}

func checkRedislock(ctx context.Context, client *redis.Client) error {
	return checkLock(func() (extend, release func() error, err error) {
		l, err := redislock.Obtain(ctx, client, "lock", time.Minute, nil)
		for errors.Is(err, redislock.ErrNotObtained) && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
			l, err = redislock.Obtain(ctx, client, "lock", time.Minute, nil)
		}
		return func() error {
			err := l.Refresh(ctx, time.Hour, nil)
			if left, _ := l.TTL(ctx); err == nil && left <= time.Minute {
				err = fmt.Errorf("%v are left after a refresh", left)
			}
			return err
		}, func() error { return l.Release(ctx) }, err
	})
}

// checkQuota checks that exactly quota of the clients' requests are allowed.
func checkQuota(clients int, allow func() (bool, error)) error {
	var allowed atomic.Int32
	err := together(clients, func(int) error {
		for range requests * limitedClients / clients {
			ok, err := allow()
			if err != nil {
				return err
			}
			if ok {
				allowed.Add(1)
			}
		}
		return nil
	})
	if err == nil && allowed.Load() != quota {
		err = fmt.Errorf("%d requests were allowed, want %d", allowed.Load(), quota)
	}
	return err
}

func checkRedisRate(ctx context.Context, client *redis.Client) error {
	l := redis_rate.NewLimiter(client)
	return checkQuota(limitedClients, func() (bool, error) {
		r, err := l.Allow(ctx, "user", redis_rate.PerHour(quota))
		return err == nil && r.Allowed > 0, err
	})
}

func checkLimiter(ctx context.Context, client *redis.Client) error {
	store, err := limiterstore.NewStore(client)
	if err != nil {
		return err
	}
	l := limiter.New(store, limiter.Rate{Period: time.Hour, Limit: quota})
	return checkQuota(limitedClients, func() (bool, error) {
		r, err := l.Get(ctx, "user")
		return !r.Reached, err
	})
}

func checkThrottled(ctx context.Context, client *redis.Client) error {
	store, err := goredisstore.NewCtx(client, "")
	if err != nil {
		return err
	}
	l, err := throttled.NewGCRARateLimiterCtx(store, throttled.RateQuota{MaxRate: throttled.PerHour(1), MaxBurst: quota - 1})
	if err != nil {
		return err
	}
	// The library gives up after ten lost races, with any server, so it gets one client.
	return checkQuota(1, func() (bool, error) {
		limited, _, err := l.RateLimitCtx(ctx, "user", 1)
		return !limited, err
	})
}
