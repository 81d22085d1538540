package testkit

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Bubble is a cluster within synctest.Test, on a simulated network.
type Bubble struct {
	Servers []*server.Server

	t       *testing.T
	network *streams.Network
}

// StartBubble starts a replica for each state machine. It returns when the cluster has a leader, and the
// highest version that they support. The replicas are closed when the test ends.
func StartBubble(t *testing.T, machines ...replica.StateMachine) *Bubble {
	t.Helper()
	b := &Bubble{t: t, network: streams.New(streams.Options{})}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // for connections to end
	var members []core.Member
	for i := range machines {
		members = append(members, core.Member{ID: core.ReplicaID(i + 1), Address: fmt.Sprintf("192.0.2.%d:7000", i+1)})
	}

	for i, m := range members {
		host := b.network.NewHost(streams.Site(i), "replica")
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := host.Dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return conn, nil
		}
		s, err := server.Start(server.Config{ID: m.ID, Cluster: 1, Dir: testsize.TempDir(t), Founding: members,
			Machine: machines[i], Listener: host.Listen(m.Address), Dial: dial, TrustNetwork: true, LeaseDriftPPM: 1000})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
		b.Servers = append(b.Servers, s)
	}

	time.Sleep(3 * time.Second) // for the election and the upgrade
	return b
}

// Leader returns the position of the leader.
func (b *Bubble) Leader() int {
	b.t.Helper()
	for i, s := range b.Servers {
		status, err := s.Status(b.t.Context())
		if err == nil && status.Role == core.RoleLeader {
			return i
		}
	}
	b.t.Fatal("there is no leader")
	return 0
}

// CutOff separates a replica from the others for the rest of the test.
func (b *Bubble) CutOff(i int) {
	for other := range b.Servers {
		if other != i {
			b.t.Cleanup(b.network.Cut(streams.Site(i), streams.Site(other)))
			b.t.Cleanup(b.network.Cut(streams.Site(other), streams.Site(i)))
		}
	}
}
