package testkit

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testleader"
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
