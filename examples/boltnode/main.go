// Boltnode is a replicated map on the bare core, and an example of a host to copy. It keeps its log and snapshots in
// bbolt, writes them in the background, talks to its peers over TCP, and serves clients over HTTP.
//
//	boltnode -id 1 -dir data1 -peer 127.0.0.1:7001 -http 127.0.0.1:8001 -founders 127.0.0.1:7001
//	curl -X PUT -d Fram 127.0.0.1:8001/keys/ship
//	boltnode -id 2 -dir data2 -peer 127.0.0.1:7002 -http 127.0.0.1:8002
//	curl -X PUT -d 127.0.0.1:7002 127.0.0.1:8001/members/2
//	curl 127.0.0.1:8002/keys/ship
//
// Read node.go first, and docs/reference/replica-and-core.md beside it:
//
//	node.go       the event loop, which owns the core and the state machine
//	writer.go     group commit, and the messages that wait for it
//	store.go      the storage
//	transport.go  the connections to peers
//	clients.go    HTTP, and the outcome of each request
//	machine.go    the state machine
//
// It leaves out authentication, client sessions and forwarding to the leader, and a snapshot must fit in memory.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/hosttest"
)

// config is what one replica needs to run.
type config struct {
	id      core.ReplicaID
	cluster core.ClusterID
	dir     string
	// address is where peers reach the listener peers.
	address        string
	peers, clients net.Listener
	// founders has the addresses of the replicas 1, 2 and so on. It is empty for a replica that joins later.
	founders []string

	limits core.Limits
	// snapshotEvery is the number of entries between snapshots.
	snapshotEvery core.Index
	// check is nil, except in tests.
	check *hosttest.Process
}

func main() {
	id := flag.Uint64("id", 0, "the replica's ID, which is never reused")
	cluster := flag.Uint64("cluster", 0x5ea, "a random number that all replicas of the cluster share")
	dir := flag.String("dir", "data", "the data directory")
	peer := flag.String("peer", "127.0.0.1:7001", "the address for peers")
	clients := flag.String("http", "127.0.0.1:8001", "the address for clients")
	founders := flag.String("founders", "", "the peer addresses of the founders, in the order of their IDs; empty to join")
	flag.Parse()

	c := config{id: core.ReplicaID(*id), cluster: core.ClusterID(*cluster), dir: *dir, address: *peer,
		limits: core.DefaultLimits(), snapshotEvery: 10_000}
	if *founders != "" {
		c.founders = strings.Split(*founders, ",")
	}
	err := c.listen(*clients)
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, c)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

func (c *config) listen(clients string) (err error) {
	c.peers, err = net.Listen("tcp", c.address)
	if err != nil {
		return err
	}
	c.clients, err = net.Listen("tcp", clients)
	if err != nil {
		return errors.Join(err, c.peers.Close())
	}
	return nil
}

// run runs a replica until ctx is done, or until an error after which it must start again from its disk.
func run(ctx context.Context, c config) error {
	defer c.peers.Close()
	defer c.clients.Close()

	s := &store{path: filepath.Join(c.dir, "raft.db"), founding: founding(c.founders)}
	defer s.Close()
	n, err := newNode(c, s)
	if err != nil {
		return fmt.Errorf("start replica %d: %w", c.id, err)
	}

	// The deferred calls run from the last to the first, so the store closes after all goroutines have ended.
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	server := &http.Server{Handler: n.routes(), ReadTimeout: clientTimeout,
		BaseContext: func(net.Listener) context.Context { return ctx }}
	defer server.Close()

	n.transport = newTransport(ctx, &goroutines, c.address, c.peers)
	goroutines.Go(func() { n.writer.run(ctx) })
	goroutines.Go(func() { _ = server.Serve(c.clients) }) // it ends with Close
	return n.loop(ctx)
}

// founding returns the initial configuration, which must be the same at all founders.
func founding(addresses []string) (members core.Configuration) {
	for i, address := range addresses {
		id := core.ReplicaID(i + 1)
		members.Voters = append(members.Voters, id)
		members.Members = append(members.Members, core.Member{ID: id, Address: address})
	}
	return members
}
