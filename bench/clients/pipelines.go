package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"time"
)

// disruption is a fault that closes no connection by force, so that no client needs to apply a pipeline twice. The clients
// talk to replica 1.
type disruption struct {
	name   string
	strike func(*cluster) error
}

var (
	gracefulStops = disruption{"graceful stops", stopGracefully}
	disruptions   = []disruption{{"losses of quorum", loseQuorum}, gracefulStops}
)

// loseQuorum suspends two replicas. The outage mostly ends while the second part of a pipeline would wait for a leader.
func loseQuorum(c *cluster) error {
	signal := func(s syscall.Signal) error { return errors.Join(c.replicas[1].Signal(s), c.replicas[2].Signal(s)) }
	err := signal(syscall.SIGSTOP)
	time.Sleep(1500*time.Millisecond + rand.N(3*time.Second))
	return errors.Join(err, signal(syscall.SIGCONT))
}

func stopGracefully(c *cluster) error { return c.replicas[0].Stop(syscall.SIGTERM) }

// comparePipelines has all pipelining clients increment their counters during each kind of disruption. It fails if an
// increment is lost or applied twice.
func comparePipelines(ctx context.Context, c *cluster, strikes int) (string, error) {
	npm, err := installOthers(ctx)
	if err != nil {
		return "", err
	}
	defer npm.remove()
	clients := append(pipeliningClients(), client{"npm ioredis", npm.version("ioredis"), npm.count("ioredis-pipelines")})

	var table strings.Builder
	fmt.Fprintln(&table, "| client | faults | sent | acknowledged | refused | outcome unknown | counter | lost | applied twice |")
	fmt.Fprintln(&table, "|---|---|--:|--:|--:|--:|--:|--:|--:|")
	var wrong error
	for _, d := range disruptions {
		tallies := make([]tally, len(clients))
		counters, err := disrupt(ctx, c, clients, d, strikes, func(i int, o outcome) { tallies[i].add(o) })
		if err != nil {
			return "", fmt.Errorf("%s: %w", d.name, err)
		}

		for i, t := range tallies {
			t.observe(counters[i])
			line := fmt.Sprintf("| %s %s | %d %s | %d | %d | %d | %d | %d | %s | %s |", clients[i].name, clients[i].version(),
				strikes, d.name, t.acknowledged+t.refused+t.unknown, t.acknowledged, t.refused, t.unknown, t.counter,
				bold(t.lost), bold(t.twice))
			fmt.Println(line)
			fmt.Fprintln(&table, line)
			if t.lost+t.twice > 0 {
				wrong = errors.New("a counter is wrong")
			}
		}
	}
	return table.String(), wrong
}

// disrupt runs the clients at the same time, each with a key of its own, and returns the final values. It passes each
// outcome to tell, with the position of its client.
func disrupt(ctx context.Context, c *cluster, clients []client, d disruption, strikes int, tell func(int, outcome)) ([]int64, error) {
	if err := c.lead(ctx, 1); err != nil {
		return nil, err
	}

	keyOf := func(i int) string { return fmt.Sprint(strings.Fields(d.name)[0], i) }
	counters, errs := make([]int64, len(clients)), make([]error, len(clients))
	stop := make(chan struct{})
	var counting sync.WaitGroup
	for i, one := range clients {
		counting.Go(func() { errs[i] = one.count(ctx, c.replicas[0], keyOf(i), stop, func(o outcome) { tell(i, o) }) })
	}

	var err error
	for n := 0; n < strikes && err == nil; n++ {
		time.Sleep(time.Second + rand.N(500*time.Millisecond)) // for the clients to reconnect
		err = errors.Join(d.strike(c), c.lead(ctx, 1+n%2))
	}
	close(stop)
	counting.Wait()
	if err := errors.Join(err, errors.Join(errs...)); err != nil {
		return nil, err
	}

	for i := range counters {
		counters[i], err = c.number(ctx, keyOf(i))
		if err != nil {
			return nil, err
		}
	}
	return counters, nil
}

// tally accounts for the increments of one counter, in the order in which they were sent.
type tally struct {
	acknowledged, refused, unknown int64
	// counter is the latest value that is known, and open the number of unknown increments that it may not yet include.
	counter, open int64
	lost, twice   int64
}

func (t *tally) add(o outcome) {
	switch {
	case o.err == "":
		t.acknowledged++
		t.observe(o.number - 1)
		t.counter++
	case strings.Contains(o.err, "nothing was done"):
		t.refused++
	default:
		t.unknown++
		t.open++
	}
}

// observe compares a value of the counter with the previous one. Only the unknown increments between them explain a
// difference.
func (t *tally) observe(value int64) {
	t.lost += max(t.counter-value, 0)
	t.twice += max(value-t.counter-t.open, 0)
	t.counter = value
	t.open = 0
}
