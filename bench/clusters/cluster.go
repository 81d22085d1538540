package main

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strconv"
	"time"
)

// startTime is how long a cluster may take to elect a leader.
const startTime = 20 * time.Second

// place is the configuration of one replica in a new cluster.
type place struct {
	dir       string   // for its files; there is none yet
	id        int      // from 1 on
	addresses []string // where the replicas listen for each other
}

func (p place) address() string { return p.addresses[p.id-1] }

// service is the API that clients call. Each client has one request in flight.
type service interface {
	// write returns once the leader has applied the command. The caller does not modify the command afterwards.
	write(ctx context.Context, command []byte) error
	// read returns once the leader has served a linearizable read of the key.
	read(ctx context.Context, key []byte) error
}

// replica is one of three, as a library runs it. Any number of clients may share it.
type replica interface {
	service
	leads() bool
	close() error
}

// member is a replica in this process or in another one.
type member interface {
	leads() bool
	// connect returns the service for one client, valid until ctx is done.
	connect(ctx context.Context) (service, error)
	// cpuTime is what the replica has used so far in a process of its own.
	cpuTime() time.Duration
	close() error
}

// cluster is three replicas with a leader.
type cluster struct {
	members []member
	leader  member
}

// startCluster returns when the cluster has acknowledged a write.
func startCluster(ctx context.Context, dir string, start func(place) (member, error)) (_ *cluster, err error) {
	c := &cluster{}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	addresses, err := freeAddresses()
	if err != nil {
		return nil, err
	}
	for id := 1; id <= len(addresses); id++ {
		m, err := start(place{filepath.Join(dir, strconv.Itoa(id)), id, addresses})
		if err != nil {
			return nil, err
		}
		c.members = append(c.members, m)
	}
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for ; ctx.Err() == nil; pause(ctx, 5*time.Millisecond) {
		for _, c.leader = range c.members {
			if c.leader.leads() && c.answers(ctx) {
				return c, nil
			}
		}
	}
	return nil, errors.New("no leader")
}

func (c *cluster) answers(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	one, err := c.leader.connect(ctx)
	return err == nil && one.write(ctx, command(0)) == nil
}

// cpuTime is what the replicas and their clients have used so far, on all processors.
func (c *cluster) cpuTime() time.Duration {
	sum := cpuTime()
	for _, m := range c.members {
		sum += m.cpuTime()
	}
	return sum
}

func (c *cluster) close() (err error) {
	for _, m := range c.members {
		err = errors.Join(err, m.close())
	}
	return err
}

// freeAddresses returns three addresses that were free a moment ago.
func freeAddresses() (list []string, err error) {
	for range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		list = append(list, l.Addr().String())
	}
	return list, nil
}

// neighbour is a member that runs in the clients' process, and that they call directly.
type neighbour struct{ replica }

func (n neighbour) connect(context.Context) (service, error) { return n.replica, nil }
func (n neighbour) cpuTime() time.Duration                   { return 0 }
