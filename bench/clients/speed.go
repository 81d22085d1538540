package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// speedTime is the approximate length of each measurement, and speedRounds the number of measurements. The median
	// is reported.
	speedTime   = 3 * time.Second
	speedRounds = 3
	// speedKeys is how many keys there are.
	speedKeys = 100_000
)

// loads are the workloads, with 4,096 or 256 requests in flight. A value has 3 bytes and a key 16.
var loads = []struct {
	name string
	ask  func(ctx context.Context, at replica) (perSecond float64, err error)
}{
	{"`SET`, `redis-benchmark -c 256 -P 16`", overRedis("set")},
	{"`GET`, the same", overRedis("get")},
	{"`PUT` over HTTP, 4,096 connections", overHTTP(4096)},
	{"`PUT` over HTTP, 256 connections", overHTTP(256)},
}

// speeds returns a table of the throughput through one replica, and through a real redis-server if one is installed.
func speeds(ctx context.Context, c *cluster) (string, error) {
	server, stop, err := startRedisServer(ctx)
	if err != nil {
		return "", err
	}
	defer stop()
	places := []struct {
		name  string
		at    replica
		leads int // which replica does
	}{
		{"at the leader", c.replicas[0], 1},
		{"at a follower", c.replicas[0], 2},
		{"redis-server " + toolVersion("redis-benchmark")() + ", no persistence", server, 0},
	}
	seen := make([][3][]float64, len(loads))
	for range speedRounds {
		for i, p := range places {
			for j, l := range loads {
				if p.at.redis == "" || p.at.http == "" && strings.Contains(l.name, "HTTP") {
					continue
				}
				if p.leads > 0 {
					if err := c.lead(ctx, p.leads); err != nil {
						return "", err
					}
				}
				n, err := l.ask(ctx, p.at)
				if err != nil { // On a busy machine the leader may change. Discard that measurement.
					fmt.Printf("%s, %s: %s\n", l.name, p.name, kind(err.Error()))
					continue
				}
				fmt.Printf("%s, %s: %.0f\n", l.name, p.name, n)
				seen[j][i] = append(seen[j][i], n)
			}
		}
	}
	var table strings.Builder
	fmt.Fprintf(&table, "Requests per second, the median of %d runs. Three replica processes and all clients share one machine with %d processors:\n\n|", speedRounds, runtime.NumCPU())
	for _, p := range places {
		fmt.Fprintf(&table, " | %s", p.name)
	}
	fmt.Fprintln(&table, " |\n|---|---|---|---|")
	for j, l := range loads {
		fmt.Fprintf(&table, "| %s | %s | %s | %s |\n", l.name, middle(seen[j][0]), middle(seen[j][1]), middle(seen[j][2]))
	}
	fmt.Print("\n", table.String())
	return table.String(), nil
}

// middle formats the median in thousands, or returns "" if there are no figures.
func middle(all []float64) string {
	if len(all) == 0 {
		return ""
	}
	slices.Sort(all)
	return fmt.Sprintf("%.1f k", all[len(all)/2]/1000)
}

// startRedisServer starts a redis-server without persistence and returns its address, which is empty if none is
// installed.
func startRedisServer(ctx context.Context) (at replica, stop func(), err error) {
	if _, err := exec.LookPath("redis-server"); err != nil {
		return at, func() {}, nil
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return at, nil, err
	}
	at.redis = l.Addr().String()
	_ = l.Close()
	_, port, _ := strings.Cut(at.redis, ":")
	p := exec.CommandContext(ctx, "redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no")
	if err := p.Start(); err != nil {
		return at, nil, err
	}
	stop = func() {
		_ = p.Process.Kill()
		_ = p.Wait()
	}
	for begin := time.Now(); time.Since(begin) < settleTime; time.Sleep(10 * time.Millisecond) {
		if conn, err := net.Dial("tcp", at.redis); err == nil {
			return at, stop, conn.Close()
		}
	}
	stop()
	return at, nil, errors.New("redis-server does not answer")
}

// overRedis measures with redis-benchmark.
func overRedis(test string) func(context.Context, replica) (float64, error) {
	return func(ctx context.Context, at replica) (perSecond float64, err error) {
		perSecond = 20_000
		for range 2 { // The first run estimates the number of requests for the second.
			requests := int(perSecond * speedTime.Seconds())
			perSecond, _, err = runBenchmark(ctx, at, requests, "-t", test, "-c", "256", "-P", "16", "-r", strconv.Itoa(speedKeys))
			if err != nil {
				return 0, err
			}
		}
		return perSecond, nil
	}
}

// overHTTP measures with persistent connections that each send the next write as soon as the last is answered. The
// clients do as little work as redis-benchmark does, because they share the processors with the cluster.
func overHTTP(connections int) func(context.Context, replica) (float64, error) {
	return func(ctx context.Context, at replica) (float64, error) {
		ctx, cancel := context.WithTimeout(ctx, speedTime+patience)
		defer cancel()
		var written atomic.Int64
		var stop atomic.Bool
		var all sync.WaitGroup
		ended := make([]error, connections)
		for i := range ended {
			all.Go(func() { ended[i] = putMany(ctx, at.http, &written, &stop) })
		}
		time.Sleep(speedTime / 6) // until all are connected
		before, begin := written.Load(), time.Now()
		time.Sleep(speedTime)
		perSecond := float64(written.Load()-before) / time.Since(begin).Seconds()
		stop.Store(true)
		all.Wait()
		return perSecond, errors.Join(ended...)
	}
}

// putMany writes over one connection until stop is set.
func putMany(ctx context.Context, address string, written *atomic.Int64, stop *atomic.Bool) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if end, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(end)
	}
	in := bufio.NewReaderSize(conn, 1<<10)
	var request []byte
	for !stop.Load() {
		request = fmt.Appendf(request[:0], "PUT /v1/kv/key:%012d HTTP/1.1\r\nHost: %s\r\nContent-Length: 3\r\n\r\nVXK", rand.IntN(speedKeys), address)
		if _, err := conn.Write(request); err != nil {
			return err
		}
		if err := readOK(in); err != nil {
			return err
		}
		written.Add(1)
	}
	return nil
}

// readOK reads a response and returns an error unless it is a success.
func readOK(in *bufio.Reader) error {
	status, err := in.ReadSlice('\n')
	if err == nil && !bytes.HasPrefix(status, []byte("HTTP/1.1 200 ")) {
		err = fmt.Errorf("%s", bytes.TrimSpace(status))
	}
	length := 0
	for err == nil {
		var line []byte
		if line, err = in.ReadSlice('\n'); len(line) <= 2 {
			break
		}
		if text, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, err = strconv.Atoi(string(bytes.TrimSpace(text)))
		}
	}
	if err == nil {
		_, err = in.Discard(length)
	}
	return err
}
