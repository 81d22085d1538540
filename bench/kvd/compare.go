package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
)

// The comparison uses that many connections and keys. A key has 16 bytes and a value 3, as in redis-benchmark.
const (
	connections  = 256
	comparedKeys = 100_000
)

// cell is one figure of a table: the throughput of a load at one server.
type cell struct {
	name    string
	cluster *cluster
	role    int // 0 is the leader
	load    func(ctx context.Context, at *procs.Replica) (perSecond float64, err error)
	seen    []float64
}

// attemptsMax allows for a change of leader on a busy machine, which voids a measurement.
const attemptsMax = 3

// measureAll measures the cells in turn, so that a change in the machine's speed affects all of them.
func (l *lab) measureAll(ctx context.Context, cells []cell) error {
	for range l.rounds {
		for i := range cells {
			c := &cells[i]
			for attempt := 1; ; attempt++ {
				err := c.measure(ctx)
				if err == nil {
					break
				}
				progress("%s: %v", c.name, err)
				if attempt == attemptsMax {
					return fmt.Errorf("%s: %w", c.name, err)
				}
			}
		}
	}
	return nil
}

func (c *cell) measure(ctx context.Context) error {
	servers, err := c.cluster.byRole(ctx)
	if err != nil {
		return err
	}
	perSecond, err := c.load(ctx, servers[c.role])
	if err != nil {
		return err
	}
	if !c.cluster.leads(servers[0], ctx) {
		return errors.New("the leader has changed")
	}
	progress("%s: %s/s", c.name, thousands(perSecond))
	c.seen = append(c.seen, perSecond)
	return nil
}

func (l *lab) compareRedis(ctx context.Context) (string, error) {
	kvd, err := l.startKvd(ctx)
	if err != nil {
		return "", err
	}
	defer kvd.stop()
	redis, err := l.startRedis(ctx)
	if err != nil {
		return "", err
	}
	defer redis.stop()
	loads := []struct {
		name, test string
		pipeline   int
	}{{"`SET`", "set", 1}, {"`SET`, pipelines of 16", "set", 16}, {"`GET`, pipelines of 16", "get", 16}}
	var cells []cell
	for _, load := range loads {
		cells = append(cells,
			cell{name: load.name + ", Redis", cluster: redis, load: l.redisBenchmark(load.test, load.pipeline)},
			cell{name: load.name + ", kvd leader", cluster: kvd, load: l.redisBenchmark(load.test, load.pipeline)},
			cell{name: load.name + ", kvd follower", cluster: kvd, role: 1, load: l.redisBenchmark(load.test, load.pipeline)})
	}
	if err := l.measureAll(ctx, cells); err != nil {
		return "", err
	}
	table := fmt.Sprintf("| commands/s, %d connections | one Redis %s, `appendfsync always` | `kvd`, at the leader | ratio | "+
		"at a follower | ratio |\n|---|--:|--:|--:|--:|--:|\n", connections, versionOf("redis-server"))
	for i, load := range loads {
		theirs, leader, follower := median(cells[3*i].seen), median(cells[3*i+1].seen), median(cells[3*i+2].seen)
		table += fmt.Sprintf("| %s | %s | %s | %.2f | %s | %.2f |\n", load.name, thousands(theirs), thousands(leader),
			leader/theirs, thousands(follower), follower/theirs)
	}
	return table, nil
}

// redisBenchmark returns a load that runs redis-benchmark for about l.duration. Its first call begins with a short run,
// because the program takes a number of requests instead of a time.
func (l *lab) redisBenchmark(test string, pipeline int) func(context.Context, *procs.Replica) (float64, error) {
	least, estimate := 16*connections*pipeline, 0.0
	run := func(ctx context.Context, at *procs.Replica, requests int) (float64, error) {
		host, port, _ := net.SplitHostPort(at.Redis)
		text, err := exec.CommandContext(ctx, "redis-benchmark", "-h", host, "-p", port, "-t", test, "--csv",
			"-c", strconv.Itoa(connections), "-P", strconv.Itoa(pipeline), "-r", strconv.Itoa(comparedKeys),
			"-n", strconv.Itoa(requests)).CombinedOutput()
		_, row, _ := strings.Cut(string(text), `"`+strings.ToUpper(test)+`","`)
		rate, _, _ := strings.Cut(row, `"`)
		perSecond, malformed := strconv.ParseFloat(rate, 64)
		if err = errors.Join(err, malformed); err != nil {
			return 0, fmt.Errorf("redis-benchmark: %w\n%s", err, text)
		}
		return perSecond, nil
	}
	return func(ctx context.Context, at *procs.Replica) (_ float64, err error) {
		if estimate == 0 {
			if estimate, err = run(ctx, at, least); err != nil {
				return 0, err
			}
		}
		estimate, err = run(ctx, at, max(least, int(estimate*l.duration.Seconds())))
		return estimate, err
	}
}

// clientTimeout ends clients whose server no longer answers.
const clientTimeout = 15 * time.Minute

// startClients runs client on each of n connections. wait returns the first error, once all clients have ended.
func startClients(ctx context.Context, address string, n int, client func(net.Conn, *bufio.Reader) error) (wait func() error) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	ended := make(chan error, n)
	for range n {
		go func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = conn.Close() })
				err = client(conn, bufio.NewReader(conn))
			}
			ended <- err
		}()
	}
	return func() (first error) {
		defer cancel()
		for range n {
			if err := <-ended; err != nil && first == nil {
				first = err
				cancel()
			}
		}
		return first
	}
}
