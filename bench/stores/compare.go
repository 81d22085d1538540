package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
)

const (
	callers    = 256
	valueBytes = 256
	// callTimeout is the deadline of each call. A call that fails ends the benchmark.
	callTimeout = 10 * time.Second
	// settleTime lets a store finish the work that it has deferred, which counts towards its CPU time.
	settleTime = 300 * time.Millisecond
)

// sample is the sum of the measurements of one load on one store.
type sample struct {
	latencies []time.Duration
	elapsed   time.Duration
	cpu       time.Duration
}

func (s *sample) perSecond() float64 { return float64(len(s.latencies)) / s.elapsed.Seconds() }

func (s *sample) cpuMicros() float64 {
	return float64(s.cpu.Microseconds()) / float64(len(s.latencies))
}

// millis returns a percentile of the latencies.
func (s *sample) millis(percent int) float64 {
	slices.Sort(s.latencies)
	return s.latencies[len(s.latencies)*percent/100].Seconds() * 1000
}

// compare returns the table. The stores take turns, so that a change in the machine's speed affects both.
func (l *lab) compare(ctx context.Context, theirs, ours *store) (string, error) {
	stores := [2]*store{theirs, ours}
	for _, s := range stores {
		if err := l.warmUp(ctx, s); err != nil {
			return "", fmt.Errorf("%s: %w", s.name, err)
		}
	}

	var table strings.Builder
	fmt.Fprintf(&table, "| Go clients, %d callers | %s | %s | ratio |\n|---|--:|--:|--:|\n", callers, theirs.name, ours.name)
	row := func(name string, of *[2]sample, figure func(*sample) float64) {
		a, b := figure(&of[0]), figure(&of[1])
		fmt.Fprintf(&table, "| %s | %s | %s | %.2f |\n", name, format(a), format(b), b/a)
	}
	p50 := func(s *sample) float64 { return s.millis(50) }
	p99 := func(s *sample) float64 { return s.millis(99) }

	for _, load := range []struct {
		name     string
		requests [2]request
	}{{"put", [2]request{theirs.put, ours.put}}, {"linearizable get", [2]request{theirs.get, ours.get}}} {
		full, err := l.alternate(ctx, load.name, stores, load.requests, 0)
		if err != nil {
			return "", err
		}
		rate := min(full[0].perSecond(), full[1].perSecond()) / 2
		paced, err := l.alternate(ctx, load.name, stores, load.requests, rate)
		if err != nil {
			return "", err
		}

		row("**"+load.name+"s/s**", full, (*sample).perSecond)
		row("p50, ms", full, p50)
		row("p99, ms", full, p99)
		row("CPU µs per "+load.name, full, (*sample).cpuMicros)
		row("p50 at "+format(rate)+"/s, ms", paced, p50)
		row("p99 at "+format(rate)+"/s, ms", paced, p99)
	}
	return table.String(), nil
}

func format(n float64) string {
	if n < 100 {
		return fmt.Sprintf("%.1f", n)
	}
	return humanize.Comma(int64(math.Round(n)))
}

func keyOf(n int) string { return fmt.Sprintf("key:%012d", n) }

// warmUp writes every key once, in random order.
func (l *lab) warmUp(ctx context.Context, s *store) error {
	order := rand.Perm(l.keys)
	return runCallers(ctx, func(ctx context.Context, caller int) error {
		for i := caller; i < len(order); i += callers {
			if err := call(ctx, s.put, order[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// alternate measures a load on both stores for all rounds. rate is as for measure.
func (l *lab) alternate(ctx context.Context, name string, stores [2]*store, requests [2]request, rate float64) (*[2]sample, error) {
	var sums [2]sample
	for range l.rounds {
		for i, s := range stores {
			one, err := l.measure(ctx, s, requests[i], rate)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", s.name, name, err)
			}
			fmt.Fprintf(os.Stderr, "%s, %s: %s/s, p99 %s ms, %s CPU µs\n", s.name, name, format(one.perSecond()),
				format(one.millis(99)), format(one.cpuMicros()))
			sums[i].latencies = append(sums[i].latencies, one.latencies...)
			sums[i].elapsed += one.elapsed
			sums[i].cpu += one.cpu
		}
	}
	return &sums, nil
}

// measure sends requests for random keys. If rate is zero, each caller sends the next as soon as the last is answered.
// Otherwise the callers send rate requests per second on a fixed schedule, and a latency counts from the scheduled time,
// so that a stall also counts for the requests that it has kept from being sent.
func (l *lab) measure(ctx context.Context, s *store, r request, rate float64) (*sample, error) {
	before, err := s.cpuTime()
	if err != nil {
		return nil, err
	}

	var latencies [callers][]time.Duration
	begin := time.Now()
	if err := runCallers(ctx, func(ctx context.Context, caller int) error {
		for n := caller; ; n += callers {
			due := time.Since(begin)
			if rate != 0 {
				due = time.Duration(float64(n) / rate * float64(time.Second))
			}
			if due >= l.duration {
				return nil
			}
			time.Sleep(due - time.Since(begin))
			if err := call(ctx, r, rand.IntN(l.keys)); err != nil {
				return err
			}
			latencies[caller] = append(latencies[caller], time.Since(begin)-due)
		}
	}); err != nil {
		return nil, err
	}
	elapsed := time.Since(begin)

	time.Sleep(settleTime)
	after, err := s.cpuTime()
	return &sample{slices.Concat(latencies[:]...), elapsed, after - before}, err
}

func call(ctx context.Context, r request, key int) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return r(ctx, keyOf(key))
}

// runCallers runs all callers concurrently, and returns the first error.
func runCallers(ctx context.Context, run func(ctx context.Context, caller int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			ctx, cancel := context.WithCancel(ctx) // so that the callers do not contend for one parent
			defer cancel()
			if err := run(ctx, caller); err != nil {
				fail(err)
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}
