package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// startTime is how long a cluster may take to elect a leader.
const startTime = 20 * time.Second

// All libraries get the same timeouts. These are the defaults of hashicorp/raft and of etcd.
const (
	electionTimeout   = time.Second
	heartbeatInterval = 100 * time.Millisecond
	tick              = 10 * time.Millisecond
)

// founders is the number of replicas with which a cluster starts.
const founders = 3

// place is the configuration of one replica in a new cluster.
type place struct {
	Dir       string   // for its files; there is none yet
	ID        int      // from 1 on
	Addresses []string // where the founders are reached; none if this replica joins later
	Endpoint  endpoint
	Shape     shape
	Distant   bool // the peers are behind proxies
	TLS       credentials
}

// call is an asynchronous request.
type call struct {
	read bool
	data []byte // a command or a key, which is never modified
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
	// read returns once this replica has served a linearizable read of the key.
	read(ctx context.Context, key []byte) error
}

// cluster is three voters with a leader.
type cluster struct {
	shape   shape
	network network
	members []member
	leader  member
	// compacts says that the replicas take snapshots, and that they do so in this process, where they can be counted.
	compacts bool
	// startMember starts the next replica, and adds it to members.
	startMember func() (place, member, error)
}

// startCluster returns when the cluster has acknowledged a write.
func startCluster(ctx context.Context, j *job, start func(place) (member, error)) (*cluster, error) {
	var secrets credentials
	if j.TLS {
		var err error
		if secrets, err = issueCredentials(j.Dir); err != nil {
			return nil, err
		}
	}

	c := &cluster{shape: j.Shape, network: j.Network, compacts: !j.Apart && j.Contestant != bare.name}
	started := 0
	c.startMember = func() (place, member, error) {
		started++
		p := place{Dir: filepath.Join(j.Dir, strconv.Itoa(started)), ID: started, Endpoint: j.Endpoints[started-1], Shape: j.Shape,
			Distant: j.distant(), TLS: secrets}
		for i := 0; i < founders && started <= founders; i++ {
			p.Addresses = append(p.Addresses, j.Endpoints[i].Public)
		}
		m, err := start(p)
		if err == nil {
			c.members = append(c.members, m)
		}
		return p, m, err
	}
	for range founders {
		if _, _, err := c.startMember(); err != nil {
			return nil, errors.Join(err, c.close())
		}
	}
	if err := c.findLeader(ctx); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

func (c *cluster) findLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for ; ctx.Err() == nil; ctxtime.Sleep(ctx, 5*time.Millisecond) {
		for _, c.leader = range c.members {
			if c.leader.leads() && c.answers(ctx) {
				return nil
			}
		}
	}
	return errors.New("no leader")
}

// target returns the member that gets the requests of a load.
func (c *cluster) target(l load) member {
	if !l.AtFollower {
		return c.leader
	}
	return c.members[slices.IndexFunc(c.members, func(m member) bool { return m != c.leader })]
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
	sum := cli.CPUTime()
	for _, m := range c.members {
		if p, ok := m.(*process); ok {
			sum += p.status().CPU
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
