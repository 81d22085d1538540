package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/hosttest"
)

// testConfig makes rare things frequent: snapshots, compaction, and transfers in several chunks.
func testConfig(id core.ReplicaID, dir, address string, founders []string) config {
	c := config{id: id, cluster: 0x5ea, dir: dir, address: address, limits: core.DefaultLimits(), snapshotEvery: 20}
	c.limits.TrailingBytes = 500
	c.limits.ChunkBytes = 32
	if int(id) <= len(founders) {
		c.founders = founders
	}
	return c
}

// The second level: whole replicas on real sockets and files, under hosttest.
func TestLoopback(t *testing.T) {
	c := newTestCluster(t, hosttest.Test(t))
	for id := core.ReplicaID(1); id <= 3; id++ {
		c.start(id)
	}
	c.writeAndRead("first")

	c.stop(3) // it falls behind
	c.writeAndRead("second")
	c.start(3)

	c.start(4)
	c.change(http.MethodPut, "/members/4", c.replicas[4].peers.Addr().String())
	c.writeAndRead("third")

	for id := range c.running {
		c.stop(id)
	}
	for id := range c.replicas {
		c.start(id)
	}
	c.read("third")

	c.change(http.MethodDelete, "/members/1", "")
	c.stop(1)
	c.writeAndRead("fourth")
}

// testKeys is enough for a snapshot in each round of writes.
const testKeys = 30

type testCluster struct {
	t        *testing.T
	checker  *hosttest.Cluster
	founders []string
	replicas map[core.ReplicaID]testReplica
	running  map[core.ReplicaID]func() // stops it
}

type testReplica struct {
	dir            string
	peers, clients keptListener
}

// A keptListener keeps its port when it is closed, so that a replica can restart at the same address.
type keptListener struct{ *net.TCPListener }

func (l keptListener) Close() error { return l.SetDeadline(time.Now()) }

func (l keptListener) reopen() net.Listener {
	_ = l.SetDeadline(time.Time{})
	return l
}

func listen(t *testing.T) keptListener {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return keptListener{l}
}

func newTestCluster(t *testing.T, checker *hosttest.Cluster) *testCluster {
	c := &testCluster{t: t, checker: checker, replicas: map[core.ReplicaID]testReplica{}, running: map[core.ReplicaID]func(){}}
	for id := core.ReplicaID(1); id <= 4; id++ {
		c.replicas[id] = testReplica{dir: t.TempDir(), peers: listen(t), clients: listen(t)}
		if id <= 3 {
			c.founders = append(c.founders, c.replicas[id].peers.Addr().String())
		}
	}
	t.Cleanup(func() {
		for id := range c.running {
			c.stop(id)
		}
	})
	return c
}

func (c *testCluster) start(id core.ReplicaID) {
	r := c.replicas[id]
	config := testConfig(id, r.dir, r.peers.Addr().String(), c.founders)
	config.peers = r.peers.reopen()
	config.clients = r.clients.reopen()
	config.check = c.checker.Process()

	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		err := run(ctx, config)
		if err != nil {
			c.t.Errorf("replica %d: %v", id, err)
		}
	})
	c.running[id] = func() {
		cancel()
		done.Wait()
	}
}

func (c *testCluster) stop(id core.ReplicaID) {
	c.running[id]()
	delete(c.running, id)
}

// writeAndRead gives all keys a value, and reads it at every replica.
func (c *testCluster) writeAndRead(value string) {
	for key := range testKeys {
		c.until(func(address string) bool {
			status, _, _ := call(c.t.Context(), http.MethodPut, address, fmt.Sprint("/keys/", key), value)
			return status == http.StatusOK
		})
	}
	c.read(value)
}

// read requires that every running replica has that value in every key.
func (c *testCluster) read(want string) {
	for id := range c.running {
		for key := range testKeys {
			c.until(func(string) bool {
				address := c.replicas[id].clients.Addr().String()
				status, value, _ := call(c.t.Context(), http.MethodGet, address, fmt.Sprint("/keys/", key), "")
				if status == http.StatusNotFound || (status == http.StatusOK && value != want) {
					c.t.Fatalf("key %d at replica %d is %q, want %q", key, id, value, want)
				}
				return status == http.StatusOK
			})
		}
	}
}

// change repeats a membership change until it succeeds, or is refused because an earlier attempt has taken effect.
func (c *testCluster) change(method, path, body string) {
	c.until(func(address string) bool {
		status, text, _ := call(c.t.Context(), method, address, path, body)
		return status == http.StatusOK || strings.HasPrefix(text, core.RefusedUsedID.String()) ||
			strings.HasPrefix(text, core.RefusedNoMember.String())
	})
}

// until tries the running replicas in turn, until one succeeds.
func (c *testCluster) until(succeeds func(address string) bool) {
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline) && !c.t.Failed(); time.Sleep(tick) {
		for id := range c.running {
			if succeeds(c.replicas[id].clients.Addr().String()) {
				return
			}
		}
	}
	c.t.Fatal("no replica has served the request")
}

// call sends one request, on a connection of its own, so that net/http never repeats it.
func call(ctx context.Context, method, address, path, body string) (status int, text string, err error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()

	content, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, "", err
	}
	return response.StatusCode, string(content), nil
}
