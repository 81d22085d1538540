package kvserver_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

const httpAt, redisAt = "10.0.0.1:8000", "10.0.0.1:6379"

// crowded is a sole voter in simulated time, on a network with small buffers.
type crowded struct {
	t       *testing.T
	clients *streams.Host
	healthy *client.Client
}

func inCrowded(t *testing.T, test func(*testing.T, *crowded)) {
	synctest.Test(t, func(t *testing.T) {
		network := streams.New(streams.Options{Delay: 100 * time.Microsecond, BufferBytes: 32 << 10})
		host, machine := network.NewHost(0, "replica"), kv.New(kv.DefaultLimits())
		changes := kvserver.NewChanges(machine)
		s, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Machine: machine, SegmentBytes: 4 << 20,
			Founding: []core.Member{{ID: 1, Address: "10.0.0.1:7000 " + httpAt}}, Listener: host.Listen("10.0.0.1:7000"),
			TrustNetwork: true})
		if err != nil {
			t.Fatal(err)
		}
		redis := kvserver.NewRedis(s, kvserver.Options{Changes: changes})
		web := &http.Server{Handler: redis.Web()}
		go func() { _ = web.Serve(host.Listen(httpAt)) }()
		go func() { _ = redis.Serve(host.Listen(redisAt)) }()

		c := &crowded{t: t, clients: network.NewHost(1, "clients")}
		defer func() {
			c.clients.Kill(false)
			changes.Close()
			_, _, _ = web.Close(), redis.Close(), s.Close()
			time.Sleep(time.Minute) // for connections to end
		}()
		c.healthy, err = client.New(client.Config{Addresses: []string{httpAt},
			Dial: func(_ context.Context, _, address string) (net.Conn, error) {
				return c.clients.Dial(t.Context(), address)
			}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		test(t, c)
	})
}

func (c *crowded) dial(address string) net.Conn {
	conn, err := c.clients.Dial(c.t.Context(), address)
	if err != nil {
		c.t.Fatal(err)
	}
	return conn
}

// stall opens n connections, each of which sends a text and never reads.
func (c *crowded) stall(n int, address, text string) {
	for range n {
		conn := c.dial(address)
		go func() { _, _ = io.WriteString(conn, text) }() // the replica may disconnect it
		time.Sleep(time.Millisecond)
	}
}

func (c *crowded) put(key string, size int) {
	if _, err := c.healthy.Put(c.t.Context(), key, []byte(strings.Repeat("x", size))); err != nil {
		c.t.Fatal(err)
	}
}

// within requires an attempt to succeed within a time.
func (c *crowded) within(limit time.Duration, attempt func() error) {
	c.t.Helper()
	began := time.Now()
	err := attempt()
	for ; err != nil && time.Since(began) < limit; err = attempt() {
		time.Sleep(100 * time.Millisecond)
	}
	if took := time.Since(began); err != nil || took > limit {
		c.t.Errorf("a healthy client has error %v after %v", err, took)
	}
}

func httpGet(path, headers string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n" + headers + "\r\n"
}

func redisSet(size int) string {
	return fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
}

func TestStalledWatchersDelayNoOther(t *testing.T) {
	inCrowded(t, func(t *testing.T, c *crowded) {
		c.stall(100, httpAt, httpGet("/v1/watch?key=a", "Accept: text/event-stream\r\n"))
		time.Sleep(time.Second)
		c.put("a", 100<<10)
		c.put("b", 100<<10)
		c.within(100*time.Millisecond, func() error {
			for _, err := range c.healthy.Watch(t.Context(), client.WatchOptions{Key: "b", From: 1}) {
				return err
			}
			return nil
		})
	})
}

func TestStalledReadersGiveWay(t *testing.T) {
	const fill = node.RepliesBytesMax/kv.ValueBytesMax + 1
	for name, stall := range map[string]func(*crowded){
		"HTTP values": func(c *crowded) { c.stall(fill, httpAt, httpGet("/v1/kv/large", "")) },
		"HTTP scans":  func(c *crowded) { c.stall(fill/4, httpAt, httpGet("/v1/scan", "")) },
		"Redis":       func(c *crowded) { c.stall(fill, redisAt, "GET large\r\n") },
	} {
		t.Run(name, func(t *testing.T) {
			inCrowded(t, func(t *testing.T, c *crowded) {
				c.put("large", kv.ValueBytesMax)
				stall(c)
				c.within(2*time.Second, func() error {
					_, _, err := c.healthy.Get(t.Context(), "large")
					return err
				})
			})
		})
	}
}

// A small write can have a large reply. Clients that do not read theirs keep no more than the budget.
func TestStalledWritersKeepOnlyTheBudget(t *testing.T) {
	testsize.Slow(t)
	const txn = `{"read":["large"],"write":[{"key":"n","increment":1}]}`
	const fitting = node.RepliesBytesMax / kv.ValueBytesMax
	post := fmt.Sprintf("POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(txn), txn)
	for name, protocol := range map[string]struct{ address, request string }{
		"HTTP":  {httpAt, post},
		"Redis": {redisAt, "MULTI\r\nGET large\r\nINCR n\r\nEXEC\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			inCrowded(t, func(t *testing.T, c *crowded) {
				c.put("large", kv.ValueBytesMax)
				var conns []net.Conn
				for range fitting + 8 {
					conn := c.dial(protocol.address)
					if _, err := io.WriteString(conn, protocol.request); err != nil {
						t.Fatal(err)
					}
					conns = append(conns, conn)
					time.Sleep(time.Millisecond)
				}
				time.Sleep(3 * time.Second)

				kept := 0
				for _, conn := range conns {
					_ = conn.SetReadDeadline(time.Now().Add(time.Second))
					if _, err := io.CopyN(io.Discard, conn, kv.ValueBytesMax); err == nil {
						kept++
					}
				}
				n, _, err := c.healthy.Get(t.Context(), "n")
				if kept > fitting || err != nil || string(n) != fmt.Sprint(len(conns)) {
					t.Errorf("%d replies were kept, and %d fit; %s of %d writes were applied (%v)", kept, fitting, n, len(conns), err)
				}
			})
		})
	}
}

// Redis clients share a budget for long commands and open transactions.
func TestStalledRedisSendersGiveWay(t *testing.T) {
	testsize.Slow(t)
	set := redisSet(kv.ValueBytesMax)
	for name, text := range map[string]string{
		"within a command":     set[:len(set)-1],
		"within a transaction": "MULTI\r\n" + set,
		"after a command":      strings.Replace(set, "SET", "FOO", 1),
	} {
		t.Run(name, func(t *testing.T) {
			inCrowded(t, func(t *testing.T, c *crowded) {
				for range 13 {
					c.stall(20, redisAt, text)
					time.Sleep(20 * time.Millisecond)
				}
				c.within(2*time.Second, func() error {
					conn := c.dial(redisAt)
					defer conn.Close()
					go func() { _, _ = io.WriteString(conn, set) }()
					if reply, _ := testkit.ReadReply(bufio.NewReader(conn)); reply != "+OK\r\n" {
						return fmt.Errorf("%q", reply)
					}
					return nil
				})
			})
		})
	}
}
