package testkit

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

// Start starts a cluster of n replicas of the store, which is closed when the test ends. Its leader stays; see
// package testleader.
func Start(t *testing.T, n int) []*server.Server {
	t.Helper()
	var machines []replica.StateMachine
	for range n {
		machines = append(machines, kv.New(kv.DefaultLimits()))
	}
	servers := servertest.Start(t, machines...)
	testleader.Hold(t, servers)
	return servers
}

// StartInBubble starts a cluster of one replica within synctest.Test, where no load on the machine makes a timeout
// expire. It returns when the replica leads. The replica is closed when the test ends.
func StartInBubble(t *testing.T) *server.Server {
	t.Helper()
	const address = "127.0.0.1:7000" // on a simulated network
	s, err := server.Start(server.Config{
		ID: 1, Cluster: 1, Dir: t.TempDir(), Founding: []core.Member{{ID: 1, Address: address}},
		Machine:  kv.New(kv.DefaultLimits()),
		Listener: streams.New(streams.Options{}).NewHost(0, "replica").Listen(address),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})

	testleader.Hold(t, []*server.Server{s})
	return s
}
