package main

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// benchmarkTests are the redis-benchmark tests whose commands the store supports.
var benchmarkTests = []string{"ping", "set", "get", "incr", "mset"}

// benchmarkTime is about how long each of them runs. The leader is killed halfway.
const benchmarkTime = 3 * time.Second

// benchmarks returns a table of how each test fares when the leader is killed in the middle of it.
func benchmarks(ctx context.Context, c *cluster) (string, error) {
	var table strings.Builder
	fmt.Fprintf(&table, "| redis-benchmark %s | %s |\n|---|%s\n", toolVersion("redis-benchmark")(), strings.Join(benchmarkTests, " | "), strings.Repeat("---|", len(benchmarkTests)))
	for _, v := range victims {
		fmt.Fprintf(&table, "| %s |", v.name)
		for _, test := range benchmarkTests {
			text, err := benchmark(ctx, c, test, v.leads)
			if err != nil {
				return "", fmt.Errorf("redis-benchmark -t %s, %s: %w", test, v.name, err)
			}
			fmt.Println("redis-benchmark", test+",", v.name+":", text)
			fmt.Fprintf(&table, " %s |", text)
		}
		fmt.Fprintln(&table)
	}
	return table.String(), nil
}

// benchmark kills the leader during a test. It returns the highest latency, or the error with which the test aborted.
func benchmark(ctx context.Context, c *cluster, test string, leads int) (string, error) {
	if err := c.lead(ctx, leads); err != nil {
		return "", err
	}
	at := c.replicas[0]
	speed, _, err := runBenchmark(ctx, at, 2000, "-t", test)
	if err != nil {
		return "", err
	}
	killed := make(chan error, 1)
	go func() {
		time.Sleep(benchmarkTime / 2)
		killed <- c.kill(leads)
	}()
	_, longest, err := runBenchmark(ctx, at, int(speed*benchmarkTime.Seconds()), "-t", test)
	if e := <-killed; e != nil {
		return "", e
	}
	if ended := (*exec.ExitError)(nil); errors.As(err, &ended) {
		return "aborts: " + kind(string(ended.Stderr)), nil
	}
	return fmt.Sprintf("continues; longest wait %.1f s", longest.Seconds()), err
}

// runBenchmark returns the throughput in requests per second and the highest latency. If redis-benchmark fails, its
// output is in the exec.ExitError.
func runBenchmark(ctx context.Context, at *procs.Replica, requests int, args ...string) (perSecond float64, longest time.Duration, err error) {
	host, port, _ := strings.Cut(at.Redis, ":")
	p := exec.CommandContext(ctx, "redis-benchmark", append([]string{"-h", host, "-p", port, "-n", strconv.Itoa(requests), "--csv"}, args...)...)
	out, err := p.Output()
	if ended := (*exec.ExitError)(nil); errors.As(err, &ended) {
		ended.Stderr = append(ended.Stderr, out...) // It writes errors to either stream.
	}
	if err != nil {
		return 0, 0, err
	}
	rows, err := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil || len(rows) < 2 || len(rows[0]) != 8 {
		return 0, 0, fmt.Errorf("%w: it says %q", err, out)
	}
	row := rows[len(rows)-1]
	perSecond, err1 := strconv.ParseFloat(row[1], 64)
	millis, err2 := strconv.ParseFloat(row[7], 64)
	return perSecond, time.Duration(millis * float64(time.Millisecond)), errors.Join(err1, err2)
}
