package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
)

// requestGap is the mean time between the requests of a busy server. clients.mjs has the same.
const requestGap = 20 * time.Millisecond

// compareRestarts has clients send single commands while their replica is restarted gracefully. It fails if an increment is
// lost or applied twice.
func compareRestarts(ctx context.Context, c *cluster, restarts int) (string, error) {
	npm, err := installOthers(ctx)
	if err != nil {
		return "", err
	}
	defer npm.remove()
	goRedis, ioredis := module("github.com/redis/go-redis/v9"), npm.version("ioredis")
	clients := []client{
		{"concurrent callers, go-redis", goRedis, steadyGoRedis(false)},
		{"one caller, go-redis", goRedis, steadyGoRedis(true)},
		{"concurrent callers, npm ioredis", ioredis, npm.count("ioredis-concurrent")},
		{"one caller, npm ioredis", ioredis, npm.count("ioredis-waiting")},
	}

	// Concurrent callers finish in any order, so only the totals can be compared.
	totals := make([]struct {
		acknowledged, failed int64
		longest              time.Duration
	}, len(clients))
	counters, err := disrupt(ctx, c, clients, gracefulStops, restarts, func(i int, o outcome) {
		t := &totals[i]
		t.longest = max(t.longest, o.took)
		if o.err == "" {
			t.acknowledged++
			return
		}
		t.failed++
		fmt.Printf("%s: %s\n", clients[i].name, o.err)
	})
	if err != nil {
		return "", err
	}

	var table strings.Builder
	fmt.Fprintln(&table, "| client | restarts | acknowledged | errors | counter | longest wait |")
	fmt.Fprintln(&table, "|---|--:|--:|--:|--:|--:|")
	for i, t := range totals {
		fmt.Fprintf(&table, "| %s %s | %d | %d | %s | %d | %.1f s |\n", clients[i].name, clients[i].version(), restarts,
			t.acknowledged, bold(t.failed), counters[i], t.longest.Seconds())
		if counters[i] < t.acknowledged || counters[i] > t.acknowledged+t.failed {
			err = errors.New("a counter is wrong")
		}
	}
	fmt.Print(&table)
	return table.String(), err
}

// steadyGoRedis sends increments on one client at random intervals. If waits is set, each waits for the previous one.
func steadyGoRedis(waits bool) func(context.Context, *procs.Replica, string, <-chan struct{}, func(outcome)) error {
	return func(ctx context.Context, at *procs.Replica, key string, stop <-chan struct{}, tell func(outcome)) error {
		c := goredis.NewClient(&goredis.Options{Addr: at.Redis})
		defer c.Close()
		var callers sync.WaitGroup
		defer callers.Wait()

		var telling sync.Mutex
		for {
			callers.Go(func() {
				began := time.Now()
				o := outcomeOf(c.Incr(ctx, key).Result())
				o.took = time.Since(began)
				telling.Lock()
				defer telling.Unlock()
				tell(o)
			})
			if waits {
				callers.Wait()
			}

			select {
			case <-stop:
				return nil
			case <-time.After(rand.N(2 * requestGap)):
			}
		}
	}
}
