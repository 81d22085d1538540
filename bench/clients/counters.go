package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

const (
	counterPairs  = 1000
	counterRounds = 15
)

// compareCounters times a pipeline of pairs of INCR and EXPIRE against one of as many commands that are all INCR.
func compareCounters(ctx context.Context, c *cluster) (string, error) {
	if err := c.lead(ctx, 1); err != nil {
		return "", err
	}

	var table strings.Builder
	fmt.Fprintln(&table, "| client connects to | 2,000 `INCR` | 1,000 pairs of `INCR` and `EXPIRE` | ratio |")
	fmt.Fprintln(&table, "|---|--:|--:|--:|")
	for i, role := range []string{"the leader", "a follower"} {
		plain, expiring, err := timeCounters(ctx, c.replicas[i].Redis)
		if err != nil {
			return "", fmt.Errorf("%s: %w", role, err)
		}
		fmt.Fprintf(&table, "| %s | %d ms | %d ms | %.2f |\n", role, plain.Milliseconds(), expiring.Milliseconds(),
			expiring.Seconds()/plain.Seconds())
	}
	fmt.Print(&table)
	return table.String(), nil
}

// timeCounters sends the two kinds of pipeline alternately, and returns their median durations.
func timeCounters(ctx context.Context, address string) (plain, expiring time.Duration, err error) {
	c := goredis.NewClient(&goredis.Options{Addr: address})
	defer c.Close()

	times := map[bool][]time.Duration{}
	for round := range 2 * counterRounds {
		expires, p := round%2 == 1, c.Pipeline()
		for i := range counterPairs {
			key := fmt.Sprint("hits:", expires, i)
			p.Incr(ctx, key)
			if expires {
				p.Expire(ctx, key, time.Hour)
			} else {
				p.Incr(ctx, key)
			}
		}

		began := time.Now()
		if _, err := p.Exec(ctx); err != nil {
			return 0, 0, err
		}
		times[expires] = append(times[expires], time.Since(began))
	}

	slices.Sort(times[false])
	slices.Sort(times[true])
	return times[false][counterRounds/2], times[true][counterRounds/2], nil
}
