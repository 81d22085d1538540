package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

const (
	hotClients = 64
	hotRounds  = 5
	hotTime    = time.Second
)

// fixedWindow is a rate limiter's usual script.
var fixedWindow = redis.NewScript(`
	local count = redis.call("incr", KEYS[1])
	if count == 1 then redis.call("pexpire", KEYS[1], ARGV[1]) end
	return {count, redis.call("pttl", KEYS[1])}`)

// compareHotKey measures a script on one key against INCR, in alternating rounds. It fails on any error of a command,
// and if a count is not exact.
func compareHotKey(ctx context.Context, c *cluster) (string, error) {
	if err := c.lead(ctx, 1); err != nil {
		return "", err
	}
	commands := []func(*redis.Client, string) error{
		func(client *redis.Client, key string) error { return client.Incr(ctx, key).Err() },
		func(client *redis.Client, key string) error {
			return fixedWindow.Run(ctx, client, []string{key}, time.Hour.Milliseconds()).Err()
		},
	}
	var table strings.Builder
	fmt.Fprint(&table, "| clients connect to | `INCR` per second | scripts per second | ratio |\n|---|---|---|---|\n")
	for _, place := range []struct {
		name     string
		replicas procs.Cluster
	}{{"the leader", c.replicas[:1]}, {"a follower", c.replicas[1:2]}, {"all three replicas", c.replicas}} {
		var clients []*redis.Client
		for _, r := range place.replicas {
			client := redis.NewClient(&redis.Options{Addr: r.Redis, PoolSize: hotClients, MaxRetries: -1})
			defer client.Close()
			clients = append(clients, client)
		}
		var rates [2][]float64
		for round := range 2 * hotRounds {
			rate, err := hammer(ctx, clients, fmt.Sprint(place.name, round), commands[round%2])
			if err != nil {
				return "", fmt.Errorf("%s: %w", place.name, err)
			}
			rates[round%2] = append(rates[round%2], rate)
		}
		plain, scripted := report.Median(rates[0]), report.Median(rates[1])
		line := fmt.Sprintf("| %s | %.0f | %.0f | %.2f |", place.name, plain, scripted, scripted/plain)
		fmt.Println(line)
		fmt.Fprintln(&table, line)
	}
	return table.String(), nil
}

// hammer increments a key from all clients for hotTime, and returns the increments per second.
func hammer(ctx context.Context, clients []*redis.Client, key string, increment func(*redis.Client, string) error) (float64, error) {
	var count atomic.Int64
	begin := time.Now()
	if err := together(hotClients, func(i int) error {
		for ; time.Since(begin) < hotTime; count.Add(1) {
			if err := increment(clients[i%len(clients)], key); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		return 0, err
	}
	rate := float64(count.Load()) / time.Since(begin).Seconds()
	stored, err := clients[0].Get(ctx, key).Int64()
	if err == nil && stored != count.Load() {
		err = fmt.Errorf("the key is %d after %d increments", stored, count.Load())
	}
	return rate, err
}
