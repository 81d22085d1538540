package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
)

// cluster is the replicas of a point. Its methods number them from 1.
type cluster struct {
	point  *goodput.Point
	logger *slog.Logger
	// peers has the point's round trip, and local, which connects Redis clients, has none.
	peers, local *streams.Network
	clients      *streams.Host
	began        atomic.Pointer[time.Time] // the load

	servers  []*server.Server
	handlers []http.Handler
}

// jitter is the mean of the random part of a one-way latency.
const jitter = 100 * time.Microsecond

func member(id int) core.Member {
	return core.Member{ID: core.ReplicaID(id), Address: fmt.Sprintf("192.0.2.%d:7000 192.0.2.%d:8000", id, id)}
}

func redisAddress(id int) string { return fmt.Sprintf("192.0.2.%d:6379", id) }

// found starts the voters, and makes the first one the leader.
func found(p *goodput.Point, logger *slog.Logger) *cluster {
	c := &cluster{point: p, logger: logger, local: streams.New(streams.Options{Seed: p.Seed}),
		peers: streams.New(streams.Options{Seed: p.Seed, Delay: jitter})}
	c.clients = c.local.NewHost(0, "clients")

	var founders []core.Member
	for id := 1; id <= p.Replicas; id++ {
		founders = append(founders, member(id))
	}
	for id := 1; id <= p.Replicas; id++ {
		c.servers = append(c.servers, c.start(id, founders))
		if p.Call == goodput.HTTP || p.Call == goodput.Redis {
			redis := kvserver.NewRedis(c.server(id), kvserver.Options{})
			listener := c.local.NewHost(streams.Site(id), "redis").Listen(redisAddress(id))
			go func() { _ = redis.Serve(listener) }()
			c.handlers = append(c.handlers, redis.Web())
		}
	}

	time.Sleep(2 * time.Second)
	if !retry(time.Minute, func(ctx context.Context) error { return c.transfer(ctx, 1) }) {
		check(errors.New("replica 1 does not take over before the load begins"))
	}
	time.Sleep(time.Second)
	return c
}

func (c *cluster) server(id int) *server.Server { return c.servers[id-1] }

func (c *cluster) start(id int, founders []core.Member) *server.Server {
	p := c.point
	h := &hardware{point: p, replica: id, began: &c.began, random: rand.New(rand.NewPCG(p.Seed, uint64(id)))}
	dir, err := filepath.Abs(fmt.Sprint(id))
	check(err)
	system.Mount(dir, h)

	host := c.peers.NewHost(streams.Site(id), "replica")
	c.peers.Delay(streams.Site(id), p.RoundTrip/2)
	if p.NarrowLinks {
		c.peers.Throttle(streams.Site(id), goodput.NarrowRate)
	}
	config := server.Config{ID: core.ReplicaID(id), Cluster: 1, Dir: dir, Founding: founders, Logger: c.logger,
		Machine: machine{h}, Listener: host.Listen(fmt.Sprintf("192.0.2.%d:7000", id))}
	// This file is also compiled with releases that lack the field.
	if field := reflect.ValueOf(&config).Elem().FieldByName("TrustNetwork"); field.IsValid() {
		field.SetBool(true)
	}
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		var peerAddress string
		_, _ = fmt.Sscan(address, &peerAddress)
		conn, err := host.Dial(ctx, peerAddress)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
	switch {
	case p.Call == goodput.HTTP || p.Call == goodput.Redis:
		config.Machine = store{kv.New(kv.DefaultLimits()), h}
	case p.Batch != 0:
		config.Machine = batchMachine{machine{h}}
	}

	s, err := server.Start(config)
	check(err)
	return s
}

// healthy returns a healthy replica that does not lead, or else the leader.
func (c *cluster) healthy() (found int) {
	for id := 1; id <= c.point.Replicas; id++ {
		if c.point.Healthy(id) && (found == 0 || c.status(found).Role == core.RoleLeader) {
			found = id
		}
	}
	return found
}

func (c *cluster) status(id int) server.Status {
	st, err := c.server(id).Status(context.Background())
	check(err)
	return st
}

func (c *cluster) transfer(ctx context.Context, to int) error {
	_, err := c.server(to).SubmitTransfer(ctx, core.ReplicaID(to))
	return err
}

// operate carries out the point's operation at a healthy replica, and reports whether it has succeeded.
func (c *cluster) operate(limit time.Duration) bool {
	at := c.healthy()
	if c.point.Operation == goodput.Transfer {
		return retry(limit, func(ctx context.Context) error { return c.transfer(ctx, at) })
	}

	learner := member(c.point.Replicas + 1)
	c.start(int(learner.ID), nil)
	change := core.Change{Operations: []core.Operation{{Kind: confchange.AddLearner, ID: learner.ID, Address: learner.Address}}}
	return retry(limit, func(ctx context.Context) error {
		if members := c.status(at).Configuration; members.Member(learner.ID).Address != "" {
			return nil // an earlier attempt has ended with an unknown outcome
		}
		_, err := c.server(at).SubmitChange(ctx, change)
		return err
	})
}

// retry calls f until it succeeds, and reports whether it has done so within the limit.
func retry(limit time.Duration, f func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		if f(ctx) == nil {
			return true
		}
	}
	return false
}
