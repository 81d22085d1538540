package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// result summarizes the increments of one client.
type result struct {
	increments int
	errors     map[string]int // by their first word or two
	counted    int64          // increments that failed but took effect
	twice      int64          // further effects, beyond those and the acknowledged ones
	longest    time.Duration
}

// patience is how long the last increment may take.
const patience = 20 * time.Second

// trial runs a client while the leader is killed repeatedly.
func trial(ctx context.Context, c *cluster, one client, leads, kills int) (*result, error) {
	key := fmt.Sprintf("%s-%d", one.name, leads)
	if err := c.lead(ctx, leads); err != nil {
		return nil, err
	}
	stop, done, begun := make(chan struct{}), make(chan error, 1), make(chan struct{})
	var all []outcome
	counting, cancel := context.WithCancel(ctx)
	defer cancel()
	at := c.replicas[0]
	go func() {
		done <- one.count(counting, at, key, stop, func(o outcome) {
			if all = append(all, o); len(all) == 1 {
				close(begun)
			}
		})
	}()
	select {
	case <-begun:
	case err := <-done:
		return nil, errors.Join(errors.New("no increment was answered"), err)
	case <-time.After(patience):
		return nil, errors.New("no increment was answered")
	}
	for range kills {
		time.Sleep(200*time.Millisecond + rand.N(100*time.Millisecond))
		if err := c.kill(leads); err != nil {
			return nil, err
		}
		if err := c.lead(ctx, leads); err != nil {
			return nil, err
		}
	}
	time.Sleep(200 * time.Millisecond)
	close(stop)
	select {
	case err := <-done:
		if err != nil {
			return nil, err
		}
	case <-time.After(patience):
		return nil, errors.New("an increment was never answered")
	}
	number, err := c.number(ctx, key)
	if err != nil {
		return nil, err
	}
	return judge(all, number), nil
}

// judge derives the increments that took effect from the values that the caller received. Where a value exceeds the
// previous one by more than one, either failed increments in between took effect, or one increment was applied twice.
func judge(all []outcome, last int64) *result {
	r := &result{increments: len(all), errors: map[string]int{}}
	var before, failed int64
	look := func(now int64) {
		extra := now - before
		r.counted += min(extra, failed)
		r.twice += max(extra-failed, 0)
		before, failed = now, 0
	}
	for _, o := range all {
		r.longest = max(r.longest, o.took)
		if o.err != "" {
			r.errors[kind(o.err)]++
			failed++
			continue
		}
		look(o.number - 1)
		before++
	}
	look(last)
	return r
}

// kind abbreviates an error to its category.
func kind(text string) string {
	for _, k := range []string{"UNKNOWN", "CLUSTERDOWN", "BUSY", "connection refused", "ECONNREFUSED", "couldn't connect", "connection reset", "ECONNRESET",
		"EOF", "server closed the connection", "empty reply", "broken pipe", "EPIPE", "timeout"} {
		if strings.Contains(strings.ToLower(text), strings.ToLower(k)) {
			return k
		}
	}
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	return strings.ReplaceAll(text, "|", "/")
}

// errorsText lists the errors, the most frequent first.
func (r *result) errorsText() string {
	if len(r.errors) == 0 {
		return "0"
	}
	kinds := slices.SortedFunc(maps.Keys(r.errors), func(a, b string) int {
		return cmp.Or(r.errors[b]-r.errors[a], strings.Compare(a, b))
	})
	for i, k := range kinds {
		kinds[i] = fmt.Sprintf("%d %s", r.errors[k], k)
	}
	return strings.Join(kinds, ", ")
}
