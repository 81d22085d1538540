package kvserver

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testcluster"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// faultyCluster is three replicas, one of which can be cut off from its peers.
type faultyCluster struct {
	servers    []*server.Server
	web, redis []string
	reliable   *client.Client
	isolated   atomic.Uint64 // a core.ReplicaID; zero: none
}

func startFaulty(t *testing.T) *faultyCluster {
	c := &faultyCluster{}
	replicas, founding := testcluster.Founders(t, 3)
	ids := map[string]core.ReplicaID{}
	for _, r := range replicas {
		c.web = append(c.web, r.ClientAddress)
		ids[r.PeerAddress] = r.ID
	}
	for _, r := range replicas {
		config := server.Config{Founding: founding, Machine: kv.New(kv.DefaultLimits()), Tick: 3 * time.Millisecond}
		config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return nil, err
			}
			return &failingConn{conn, func() bool {
				isolated := core.ReplicaID(c.isolated.Load())
				return isolated == r.ID || isolated == ids[address]
			}}, nil
		}
		c.servers = append(c.servers, r.Start(t, config, func(s *server.Server) http.Handler { return New(s, Options{}) }))
	}
	c.redis, _ = serveRedis(t, c.servers)
	var err error
	c.reliable, err = client.New(client.Config{Addresses: c.web})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.reliable.Close)
	for _, s := range c.servers {
		awaitUpgrade(t, s)
	}
	return c
}

// awaitUpgrade waits until the cluster has the latest version.
func awaitUpgrade(t *testing.T, s *server.Server) {
	for v := s.Version(); v.Cluster < v.Supported; v = s.Version() {
		if err := errors.Join(s.Err(), t.Context().Err()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
	}
}

// changeLeaders transfers leadership and isolates leaders until ctx is done.
func (c *faultyCluster) changeLeaders(ctx context.Context, draw *rand.Rand) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(draw.IntN(200)) * time.Millisecond)
		s := c.servers[draw.IntN(len(c.servers))]
		if draw.IntN(2) == 0 {
			_, _ = s.SubmitTransfer(ctx, 0) // it may well fail
		} else if st, err := s.Status(ctx); err == nil {
			c.isolated.Store(uint64(st.Leader))
			time.Sleep(time.Duration(draw.IntN(300)) * time.Millisecond)
			c.isolated.Store(0)
		}
	}
}

// failingConn drops what has arrived, and breaks, when fails says so.
type failingConn struct {
	net.Conn
	fails func() bool
}

func (c *failingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && c.fails() {
		_ = c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// lossyDialer returns connections that lose one answer in twenty, after the request has been served.
func lossyDialer(draw *rand.Rand) func(ctx context.Context, network, address string) (net.Conn, error) {
	var mu sync.Mutex
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &failingConn{conn, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return draw.IntN(20) == 0
		}}, nil
	}
}
