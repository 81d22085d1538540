package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

const (
	connections = 256
	// fillWritesPerKey is how many writes of random keys create more than 99 % of them.
	fillWritesPerKey = 5
	// attemptsMax allows for a change of leader on a busy machine, which voids a measurement.
	attemptsMax = 3
)

// redisLoad is a test of redis-benchmark. A key has 16 bytes, and a value 3.
type redisLoad struct {
	name, test string
	pipeline   int
}

var (
	pipelinedSet = redisLoad{"`SET`, pipelines of 16", "set", 16}
	redisLoads   = []redisLoad{{"`SET`", "set", 1}, pipelinedSet, {"`GET`, pipelines of 16", "get", 16}}
)

// redisResult holds the throughput of a load at each server, by round.
type redisResult struct{ redis, leader, follower []float64 }

func (l *lab) compareRedis(ctx context.Context) (string, error) {
	results := make([]redisResult, len(redisLoads))
	for range l.rounds {
		if err := l.redisRound(ctx, results); err != nil {
			return "", err
		}
	}

	text, _ := exec.Command("redis-server", "--version").Output() // it has been started before
	version := regexp.MustCompile(`\d+\.\d+\.\d+`).Find(text)
	table := report.Table{{fmt.Sprintf("commands/s, %d connections", connections),
		fmt.Sprintf("one Redis %s, `appendfsync always`", version),
		"`kvd`, at the leader", "ratio", "at a follower", "ratio"}}
	for i, r := range results {
		table.Add(redisLoads[i].name, figure(r.redis), figure(r.leader), report.Ratio(r.leader, r.redis),
			figure(r.follower), report.Ratio(r.follower, r.redis))
	}
	return table.Markdown(1), nil
}

// redisRound starts and fills both stores, and adds one measurement of each load to results. The servers take turns,
// so that a change in the machine's speed affects all of them.
func (l *lab) redisRound(ctx context.Context, results []redisResult) error {
	redis, err := l.start(ctx, 1, (*procs.Replica).AcceptsRedis, func(all procs.Cluster) {
		all[0].AsRedisServer("--appendonly", "yes", "--appendfsync", "always")
	})
	if err != nil {
		return err
	}
	defer redis.stop()
	kvd, err := l.startKvd(ctx, replicas)
	if err != nil {
		return err
	}
	defer kvd.stop()

	for _, c := range []*cluster{redis, kvd} {
		if _, err := l.benchmark(ctx, c, atLeader, pipelinedSet, fillWritesPerKey*l.keys); err != nil {
			return err
		}
	}

	for i, load := range redisLoads {
		for _, at := range []struct {
			name    string
			cluster *cluster
			role    int
			rates   *[]float64
		}{
			{"Redis", redis, atLeader, &results[i].redis},
			{"kvd's leader", kvd, atLeader, &results[i].leader},
			{"kvd's follower", kvd, atFollower, &results[i].follower},
		} {
			// redis-benchmark takes a number of requests instead of a time, so a short run estimates the rate.
			rate, err := l.benchmark(ctx, at.cluster, at.role, load, 0)
			if err == nil {
				rate, err = l.benchmark(ctx, at.cluster, at.role, load, int(rate*l.duration.Seconds()))
			}
			if err != nil {
				return fmt.Errorf("%s, %s: %w", load.name, at.name, err)
			}
			progress("%s, %s: %s/s", load.name, at.name, report.Thousands(rate))
			*at.rates = append(*at.rates, rate)
		}
	}
	return nil
}

// benchmark returns the throughput of at least that many requests, during which the leader has not changed.
func (l *lab) benchmark(ctx context.Context, c *cluster, role int, load redisLoad, requests int) (float64, error) {
	for attempt := 1; ; attempt++ {
		servers, err := c.byRole(ctx)
		if err != nil {
			return 0, err
		}
		rate, err := l.redisBenchmark(ctx, servers[role].Redis, load, requests)
		if err == nil && !c.leads(servers[atLeader], ctx) {
			err = errors.New("the leader has changed")
		}
		if err == nil || attempt == attemptsMax {
			return rate, err
		}
		progress("%s: %v", load.name, err)
	}
}

func (l *lab) redisBenchmark(ctx context.Context, address string, load redisLoad, requests int) (float64, error) {
	const pipelinesMin = 16 // for each connection
	requests = max(requests, pipelinesMin*connections*load.pipeline)
	host, port, _ := net.SplitHostPort(address)
	text, err := exec.CommandContext(ctx, "redis-benchmark", "-h", host, "-p", port, "-t", load.test, "--csv",
		"-c", strconv.Itoa(connections), "-P", strconv.Itoa(load.pipeline), "-r", strconv.Itoa(l.keys),
		"-n", strconv.Itoa(requests)).CombinedOutput()

	_, row, _ := strings.Cut(string(text), `"`+strings.ToUpper(load.test)+`","`)
	rate, _, _ := strings.Cut(row, `"`)
	perSecond, malformed := strconv.ParseFloat(rate, 64)
	if err := errors.Join(err, malformed); err != nil {
		return 0, fmt.Errorf("redis-benchmark: %w\n%s", err, text)
	}
	return perSecond, nil
}
