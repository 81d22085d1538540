package main

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cputime"
	"github.com/seaworthy-raft/seaworthy/internal/verify/loopback"
)

// startTime is how long a cluster may take to elect a leader.
const startTime = 20 * time.Second

// place is the configuration of one replica in a new cluster.
type place struct {
	Dir       string   // for its files; there is none yet
	ID        int      // from 1 on
	Addresses []string // where the replicas listen for each other
	Shape     shape
}

func (p place) address() string { return p.Addresses[p.ID-1] }

// call is an asynchronous request.
type call struct {
	read bool
	data []byte // a command or a key, which nobody modifies
	// finish is called once, from any goroutine. It does not block.
	finish func(error)
}

// member is a replica in this process or in another one.
type member interface {
	// submit starts the calls through the library's asynchronous API. It does not retain the slice. One goroutine calls it.
	submit(calls []*call)
	leads() bool
	close() error
}

// replica is one of three, as a library runs it. Any number of clients may share its blocking calls.
type replica interface {
	member
	// write returns once the leader has applied the command. The caller does not modify the command afterwards.
	write(ctx context.Context, command []byte) error
	// read returns once the leader has served a linearizable read of the key.
	read(ctx context.Context, key []byte) error
}

// cluster is three replicas with a leader.
type cluster struct {
	shape   shape
	members []member
	leader  member
}

// startCluster returns when the cluster has acknowledged a write.
func startCluster(ctx context.Context, dir string, s shape, start func(place) (member, error)) (_ *cluster, err error) {
	c := &cluster{shape: s}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	addresses := make([]string, 3)
	for i := range addresses {
		if addresses[i], err = loopback.Free(); err != nil {
			return nil, err
		}
	}
	for id := 1; id <= len(addresses); id++ {
		m, err := start(place{filepath.Join(dir, strconv.Itoa(id)), id, addresses, s})
		if err != nil {
			return nil, err
		}
		c.members = append(c.members, m)
	}
	return c, c.findLeader(ctx)
}

func (c *cluster) findLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for ; ctx.Err() == nil; pause(ctx, 5*time.Millisecond) {
		for _, c.leader = range c.members {
			if c.leader.leads() && c.answers(ctx) {
				return nil
			}
		}
	}
	return errors.New("no leader")
}

func (c *cluster) answers(ctx context.Context) bool {
	outcome := make(chan error, 1)
	c.leader.submit([]*call{{data: c.shape.command(0), finish: func(err error) { outcome <- err }}})
	select {
	case err := <-outcome:
		return err == nil
	case <-ctx.Done():
		return false
	}
}

// cpuTime is what the replicas and their clients have used so far, on all processors.
func (c *cluster) cpuTime() time.Duration {
	sum := cputime.Process()
	for _, m := range c.members {
		if p, ok := m.(*process); ok {
			sum += p.cpuTime()
		}
	}
	return sum
}

func (c *cluster) close() (err error) {
	for _, m := range c.members {
		err = errors.Join(err, m.close())
	}
	return err
}

// inFlightMax bounds the requests that any load keeps in flight.
const inFlightMax = 4096

// awaited finishes calls whose library returns futures. One goroutine waits for them in order, which is the cheapest way
// to use such an API.
type awaited[F any] chan future[F]

type future[F any] struct {
	call   *call
	future F
}

// await starts the goroutine, which ends when the channel is closed.
func await[F any](wait func(*call, F) error) awaited[F] {
	futures := make(awaited[F], inFlightMax)
	go func() {
		for f := range futures {
			f.call.finish(wait(f.call, f.future))
		}
	}()
	return futures
}

func (a awaited[F]) add(c *call, f F) { a <- future[F]{c, f} }
