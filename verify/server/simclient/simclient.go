// Package simclient has the clients and the operator that the workloads of the store and of package service share.
package simclient

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/bearer"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// Client is a plain HTTP and Redis client of one cluster, without a library's retries. It makes one request at a time.
type Client struct {
	Name   string // for reports
	Random *rand.Rand
	// Patient keeps the client from asking a replica to give up early.
	Patient bool
	// Redis connects to a random member, and names the client after it.
	Redis respclient.Conn

	world     *serversim.World
	cluster   *serversim.Cluster
	transport *bearer.Transport
}

// New returns a client that has no connections yet.
func New(w *serversim.World, cluster *serversim.Cluster, name string) *Client {
	c := &Client{Name: name, Random: w.NewRandom(), world: w, cluster: cluster, transport: cluster.NewTransport()}
	c.Redis = respclient.Conn{Timeout: c.Timeout, Dial: func() (net.Conn, error) {
		ctx, cancel := c.WithTimeout()
		defer cancel()
		slot := c.Slot()
		c.Name = "a Redis client of " + serversim.RedisAddress(slot)
		return cluster.DialRedis(ctx, slot)
	}}
	return c
}

// Go makes a request after each pause until ctx is done. It calls read instead while the world allows no writes.
func (c *Client) Go(ctx context.Context, pause func(*rand.Rand) time.Duration, request, read func()) {
	c.world.Go(func() {
		defer c.Disconnect()
		// After its cluster has ended, a client makes some more requests, which must not harm the next one.
		for left := 8; left > 0 && c.rest(ctx, pause(c.Random)); {
			if c.cluster.Ended() {
				left--
			}
			if !c.world.ReadOnly() {
				request()
			} else if !c.world.Idle() {
				read()
			}
		}
	})
}

// rest waits for d, and reports whether ctx is still not done. Half of the rests end early if a step begins.
func (c *Client) rest(ctx context.Context, d time.Duration) bool {
	var rush <-chan struct{}
	if c.Random.IntN(2) == 0 {
		rush = c.world.Rush()
	}

	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-rush:
	}
	return ctx.Err() == nil
}

// Slot returns the slot of a random member.
func (c *Client) Slot() int { return c.cluster.AnySlot(c.Random) }

// Timeout draws the timeout of a request. It may end within a commit, within a failover, or after both.
func (c *Client) Timeout() time.Duration {
	switch c.Random.IntN(6) {
	case 0:
		return time.Millisecond + time.Duration(c.Random.Int64N(int64(2*c.world.CommitTime())+1))
	case 1, 2:
		return time.Duration(100+c.Random.IntN(900)) * time.Millisecond
	case 3:
		return time.Second
	}
	return 3 * time.Second
}

// WithTimeout returns the context of a request.
func (c *Client) WithTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.world.Context(), c.Timeout())
}

// Send makes one attempt at an HTTP request. header holds names and values in turn.
func (c *Client) Send(ctx context.Context, slot int, method, path, body string, header ...string) (*caller.Response, error) {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+serversim.ClientAddress(slot)+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	c.transport.Authorize(q)
	for i := 0; i < len(header); i += 2 {
		q.Header.Set(header[i], header[i+1])
	}
	if deadline, ok := ctx.Deadline(); ok && !c.Patient && c.Random.IntN(2) == 0 {
		// The replica gives up first, and must say how far it got.
		q.Header.Set("Timeout-Ms", fmt.Sprint(1+time.Until(deadline).Milliseconds()/2))
	}
	r, err := c.transport.RoundTrip(q)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	return &caller.Response{Status: r.StatusCode, Header: r.Header, Body: string(text)}, err
}

// CallAt sends a Redis command to a slot, and waits for the reply until the deadline of ctx. It keeps the connection, so a
// client that uses it must always name the same slot.
func (c *Client) CallAt(ctx context.Context, slot int, words ...string) string {
	c.aimAt(ctx, slot)
	return c.Redis.Call(words...)
}

// pipelineGapMax bounds the time between the two parts of a pipeline. It is well below the pause that ends a pipeline.
const pipelineGapMax = 20 * time.Millisecond

// PipelineAt is like CallAt, but sends a PING after the command, as a second part of the same pipeline. It returns the reply
// to the command, or respclient.Lost if either reply is missing: go-redis and redis-py then send both again.
func (c *Client) PipelineAt(ctx context.Context, slot int, words ...string) string {
	c.aimAt(ctx, slot)
	if !c.Redis.Connected() && c.Redis.Connect() != nil {
		return respclient.Lost
	}

	c.Redis.Exchange(respclient.Append(nil, words...), 0) // the next exchange reports a failure
	time.Sleep(time.Duration(c.Random.Int64N(int64(pipelineGapMax))))
	replies := c.Redis.Exchange(respclient.Append(nil, "PING"), 2)
	if replies[1] == respclient.Lost {
		return respclient.Lost
	}
	return replies[0]
}

// aimAt makes the Redis connection use a slot, and the deadline of ctx.
func (c *Client) aimAt(ctx context.Context, slot int) {
	deadline, _ := ctx.Deadline()
	c.Redis.Timeout = func() time.Duration { return time.Until(deadline) }
	c.Redis.Dial = func() (net.Conn, error) { return c.cluster.DialRedis(ctx, slot) }
}

// Disconnect closes the client's connections.
func (c *Client) Disconnect() {
	c.transport.CloseIdleConnections()
	c.Redis.Close()
}

// Addresses returns the client addresses of all slots.
func Addresses() (all []string) {
	for slot := range serversim.Slots {
		all = append(all, serversim.ClientAddress(slot))
	}
	return all
}

// Config returns the settings of a Go client that connects to whichever cluster is at the addresses, and so must tell
// clusters apart by itself.
func Config(w *serversim.World) client.Config { return ConfigFrom(w, w.Host) }

// ConfigFrom is like Config, for a client at another end of the network.
func ConfigFrom(w *serversim.World, host *streams.Host) client.Config {
	return client.Config(w.ClientConfig(func(ctx context.Context, _, address string) (net.Conn, error) {
		conn, err := host.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}, Addresses()...))
}
