package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func (p *program) bench() *cobra.Command {
	clients, length, bytes, reads, rate := 16, 5*time.Second, 16, false, 0
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure the throughput and latency of writes or reads",
		Long: `bench runs concurrent clients that each write one key with the prefix "bench/" in a
loop. It prints the throughput and latency percentiles.

With --rate, requests follow a fixed schedule, however slow the cluster is. Latency is
then measured from when a request was due, which avoids coordinated omission.`,
		Example: "  kvctl bench --clients 64\n  kvctl bench --clients 256 --rate 5000 --for 30s",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if clients < 1 || clients > 10_000 || length <= 0 || bytes < 0 || bytes > kv.ValueBytesMax || rate < 0 {
				return cli.Usage(errors.New("want 1 to 10,000 clients, a positive duration, and values of up to 512 KiB"))
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), length)
			defer cancel()
			latencies := make([][]time.Duration, clients)
			failed := make([]error, clients)
			var all sync.WaitGroup
			begin := time.Now()
			stop := p.progress(cmd, begin, length)
			for i := range clients {
				all.Go(func() {
					c := kv.Command{Op: kv.OpPut, Key: fmt.Appendf(nil, "bench/%d", i), Value: make([]byte, bytes)}
					if reads {
						c = kv.Command{Op: kv.OpGet, Key: c.Key}
					}
					for k := i; ctx.Err() == nil; k += clients {
						start := time.Now()
						if rate > 0 {
							start = begin.Add(time.Duration(float64(k) / float64(rate) * 1e9))
							ctxtime.Sleep(ctx, time.Until(start))
							if ctx.Err() != nil {
								return
							}
						}
						if _, err := p.client.Do(ctx, &c); err != nil {
							if ctx.Err() == nil {
								failed[i] = err
							}
							return
						}
						latencies[i] = append(latencies[i], time.Since(start))
					}
				})
			}
			all.Wait()
			stop()
			seconds := time.Since(begin).Seconds()
			t := slices.Concat(latencies...)
			if len(t) == 0 {
				return errors.Join(append(failed, errors.New("no request was answered"))...)
			}
			slices.Sort(t)
			percentile := func(perMille int) float64 { return t[min(len(t)*perMille/1000, len(t)-1)].Seconds() * 1e3 }
			r := result{float64(len(t)) / seconds, percentile(500), percentile(900), percentile(990), percentile(999), percentile(1000)}
			return errors.Join(p.print(r, fmt.Sprintf(
				"throughput: %.0f requests a second\nlatency: p50 %.2f ms, p90 %.2f ms, p99 %.2f ms, p99.9 %.2f ms, max %.2f ms",
				r.PerSecond, r.Median, r.P90, r.P99, r.P999, r.Longest)), errors.Join(failed...))
		},
	}
	f := cmd.Flags()
	f.IntVar(&clients, "clients", clients, "`number` of concurrent clients")
	f.DurationVar(&length, "for", length, "how long to run")
	f.IntVar(&bytes, "bytes", bytes, "`size` of each value, in bytes")
	f.IntVar(&rate, "rate", 0, "total `requests` per second; 0 means as fast as possible")
	f.BoolVar(&reads, "reads", false, "read instead of writing")
	return cmd
}

type result struct {
	PerSecond float64 `json:"per_second"`
	Median    float64 `json:"median_ms"`
	P90       float64 `json:"p90_ms"`
	P99       float64 `json:"p99_ms"`
	P999      float64 `json:"p999_ms"`
	Longest   float64 `json:"longest_ms"`
}

// progress shows the elapsed time on a terminal, until stop is called.
func (p *program) progress(cmd *cobra.Command, begin time.Time, length time.Duration) (stop func()) {
	out := cmd.ErrOrStderr()
	if !isTerminal(out) {
		return func() {}
	}
	ended, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-ended:
				fmt.Fprint(out, "\r\x1b[K")
				return
			case <-ticker.C:
				fmt.Fprintf(out, "\r%d of %d s", int(time.Since(begin).Seconds()), int(length.Seconds()))
			}
		}
	}()
	return func() {
		close(ended)
		<-done
	}
}
