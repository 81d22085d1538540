package server

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// refusalFrom waits until a handshake with peer is refused, and returns the error text.
func refusalFrom(t *testing.T, s *Server, peer core.ReplicaID) string {
	t.Helper()
	for begin := time.Now(); time.Since(begin) < 10*time.Second; time.Sleep(5 * time.Millisecond) {
		st, err := s.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range st.Links {
			if k.Peer == peer && strings.Contains(k.Refused, "refuse") {
				return k.Refused
			}
		}
	}
	t.Fatalf("replica %d does not refuse replica %d", peer, s.config.ID)
	return ""
}

// stop closes a replica of the cluster, and returns a listener at its address.
func (c *cluster) stop(id core.ReplicaID) net.Listener {
	c.t.Helper()
	if err := c.servers[id].Close(); err != nil {
		c.t.Fatal(err)
	}
	delete(c.servers, id)
	return listen(c.t, c.founding[id-1].Address)
}

func wantContains(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("it says %q, want %q in it", got, want)
	}
}

// A replica that does not belong to the cluster, or no longer does, gets an error with a remedy.
func TestRefusedReplicas(t *testing.T) {
	c := newCluster(t, 3)
	c.leader()

	t.Run("another cluster", func(t *testing.T) {
		config := c.config(2, c.stop(2))
		config.Cluster = 0xbad
		config.Dir = filepath.Join(t.TempDir(), "data")
		s, err := Start(config)
		if err != nil {
			t.Fatal(err)
		}
		wantContains(t, refusalFrom(t, s, 1), "it belongs to cluster 0000000000000bad, and replica 1 to cluster 00000000000005ea")
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	})

	t.Run("founded with others", func(t *testing.T) {
		config := c.config(2, listen(t, c.founding[1].Address))
		config.Dir = filepath.Join(t.TempDir(), "data")
		config.Founding = c.founding[:2]
		wantContains(t, stopsWith(t, config), "knows replica 2 with another data directory")
	})

	t.Run("without its data", func(t *testing.T) {
		config := c.config(2, listen(t, c.founding[1].Address))
		config.Dir = filepath.Join(t.TempDir(), "data")
		wantContains(t, stopsWith(t, config), "remove it from the cluster and add a new replica under a new id")
	})

	t.Run("without its log", func(t *testing.T) {
		log := filepath.Join(c.dir, "2", "log")
		if err := os.Rename(log, log+".away"); err != nil {
			t.Fatal(err)
		}
		_, err := Start(c.config(2, listen(t, anyPort)))
		if err == nil {
			t.Fatal("a replica starts without its votes")
		}
		wantContains(t, err.Error(), "the directory is empty, and this replica is not new")
		if err := errors.Join(os.RemoveAll(log), os.Rename(log+".away", log)); err != nil {
			t.Fatal(err)
		}
	})

	t.Run("a copy", func(t *testing.T) {
		if err := os.CopyFS(filepath.Join(c.dir, "copy"), os.DirFS(filepath.Join(c.dir, "2"))); err != nil {
			t.Fatal(err)
		}
		s := c.start(2, listen(t, c.founding[1].Address))
		if err := s.Barrier(t.Context()); err != nil && !errors.Is(err, ErrNotLeader) {
			t.Fatal(err)
		}
		c.reaches(s)
		config := c.config(2, listen(t, anyPort))
		config.Dir = filepath.Join(c.dir, "copy")
		other, err := Start(config)
		if err != nil {
			t.Fatal(err)
		}
		wantContains(t, refusalFrom(t, other, 1), "another process runs as replica 2, perhaps on a copy of the data directory; stop one of them")
		if err := other.Close(); err != nil {
			t.Fatal(err)
		}
	})

	t.Run("the same directory twice", func(t *testing.T) {
		if _, err := Start(c.config(2, listen(t, anyPort))); !errors.Is(err, osfs.ErrLocked) {
			t.Errorf("error %v", err)
		}
	})

	t.Run("another's directory", func(t *testing.T) {
		config := c.config(3, listen(t, anyPort))
		config.Dir = filepath.Join(c.dir, "2")
		_, err := Start(config)
		if err == nil {
			t.Fatal("replica 3 starts in the directory of 2")
		}
		wantContains(t, err.Error(), "belongs to replica 2, not 3: each replica needs its own directory")
	})

	t.Run("removed", func(t *testing.T) {
		change := core.Change{Operations: []core.Operation{{Kind: confchange.Remove, ID: 2}}}
		if err := c.heldLeader().Change(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		s := c.start(2, c.stop(2))
		peer := core.ReplicaID(1)
		wantContains(t, refusalFrom(t, s, peer), "replica 2 was removed from the cluster; add a new one under a new id")
	})
}

// reaches waits until a replica is connected to all its peers.
func (c *cluster) reaches(s *Server) {
	c.t.Helper()
	for begin := time.Now(); time.Since(begin) < 10*time.Second; time.Sleep(5 * time.Millisecond) {
		st, err := s.Status(c.t.Context())
		if err != nil {
			c.t.Fatal(err)
		}
		connected := 0
		for _, k := range st.Links {
			if k.State == LinkConnected {
				connected++
			}
		}
		if connected == len(c.founding)-1 {
			return
		}
	}
	c.t.Fatal("not connected")
}
