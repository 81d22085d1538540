package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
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
	rueidis, nodeRedis := module("github.com/redis/rueidis"), npm.version("redis")
	clients := []client{
		{"concurrent callers, go-redis", goRedis, steady(openGoRedis, false)},
		{"one caller, go-redis", goRedis, steady(openGoRedis, true)},
		{"concurrent callers, npm ioredis", ioredis, npm.count("ioredis-concurrent")},
		{"one caller, npm ioredis", ioredis, npm.count("ioredis-waiting")},
		{"concurrent callers, npm redis", nodeRedis, npm.count("redis-concurrent")},
		{"one caller, npm redis", nodeRedis, npm.count("redis-waiting")},
		{"concurrent callers, rueidis", rueidis, steady(openRueidis, false)},
		{"one caller, rueidis", rueidis, steady(openRueidis, true)},
		{"a connection for each request, redigo", module("github.com/gomodule/redigo"), steady(openPerRequest, false)},
	}

	// Concurrent callers finish in any order, so only the totals can be compared.
	totals := make([]struct {
		acknowledged, refused, unknown int64
		longest                        time.Duration
	}, len(clients))
	counters, err := disrupt(ctx, c, clients, gracefulStops, restarts, func(i int, o outcome) {
		t := &totals[i]
		t.longest = max(t.longest, o.took)
		switch {
		case o.err == "":
			t.acknowledged++
		case isRefusal(o.err):
			t.refused++
		default:
			t.unknown++
			fmt.Printf("%s: %s\n", clients[i].name, o.err)
		}
	})
	if err != nil {
		return "", err
	}

	var table strings.Builder
	fmt.Fprintln(&table, "| client | restarts | acknowledged | refused | outcome unknown | counter | longest wait |")
	fmt.Fprintln(&table, "|---|--:|--:|--:|--:|--:|--:|")
	for i, t := range totals {
		fmt.Fprintf(&table, "| %s %s | %d | %d | %d | %s | %d | %.1f s |\n", clients[i].name, clients[i].version(), restarts,
			t.acknowledged, t.refused, bold(t.unknown), counters[i], t.longest.Seconds())
		if counters[i] < t.acknowledged || counters[i] > t.acknowledged+t.unknown {
			err = errors.New("a counter is wrong")
		}
	}
	fmt.Print(&table)
	return table.String(), err
}

// isRefusal reports whether an error shows that its command has had no effect: the replica says so, or there was no connection.
func isRefusal(err string) bool {
	return strings.Contains(err, "nothing was done") || strings.Contains(err, "connection refused")
}

// openPerRequest connects for each increment, as a script behind a web server does.
func openPerRequest(at *procs.Replica) (increment, func(), error) {
	return func(ctx context.Context, key string) (int64, error) {
		c, err := redis.DialContext(ctx, "tcp", at.Redis)
		if err != nil {
			return 0, err
		}
		defer c.Close()
		return redis.Int64(c.Do("INCR", key))
	}, func() {}, nil
}

// steady sends increments on one client at random intervals. If waits is set, each waits for the previous one.
func steady(open opener, waits bool) func(context.Context, *procs.Replica, string, <-chan struct{}, func(outcome)) error {
	return func(ctx context.Context, at *procs.Replica, key string, stop <-chan struct{}, tell func(outcome)) error {
		increment, closeIt, err := open(at)
		if err != nil {
			return err
		}
		defer closeIt()
		var callers sync.WaitGroup
		defer callers.Wait()

		var telling sync.Mutex
		for {
			callers.Go(func() {
				began := time.Now()
				o := outcomeOf(increment(ctx, key))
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
