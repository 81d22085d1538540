// Package testcluster starts replicas for tests, each with a peer port and an HTTP port on the loopback interface.
package testcluster

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Replica is a replica whose ports are reserved, so that others can name it before it starts.
type Replica struct {
	ID                         core.ReplicaID
	PeerAddress, ClientAddress string

	peers net.Listener
	web   *httptest.Server
}

// Reserve reserves the ports of a replica, until the test ends.
func Reserve(t *testing.T, id core.ReplicaID) *Replica {
	t.Helper()
	peers, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewUnstartedServer(nil)
	t.Cleanup(func() {
		web.Close()
		_ = peers.Close() // a replica that has started has closed it
	})
	return &Replica{id, peers.Addr().String(), web.Listener.Addr().String(), peers, web}
}

// Founders reserves the replicas 1 to n, and returns them with the membership that they found.
func Founders(t *testing.T, n int) (replicas []*Replica, founding []core.Member) {
	t.Helper()
	for i := range n {
		r := Reserve(t, core.ReplicaID(i+1))
		replicas = append(replicas, r)
		founding = append(founding, core.Member{ID: r.ID, Address: r.PeerAddress + " " + r.ClientAddress})
	}
	return replicas, founding
}

// Start runs the replica until the test ends, and serves the result of handler. It sets the ID, Cluster, Dir and Listener
// of config.
func (r *Replica) Start(t *testing.T, config server.Config, handler func(*server.Server) http.Handler) *server.Server {
	t.Helper()
	config.ID = r.ID
	config.Cluster = 1
	config.Dir = t.TempDir()
	config.Listener = r.peers
	s, err := server.Start(config)
	if err != nil {
		t.Fatal(err)
	}

	r.web.Config.Handler = handler(s)
	r.web.Start()
	t.Cleanup(func() {
		r.web.Close() // its requests still need the replica
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}
