package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// cluster holds in-process replicas on real sockets and disks.
type cluster struct {
	t        testing.TB
	dir      string
	founding []core.Member
	mu       sync.Mutex
	servers  map[core.ReplicaID]*Server
}

func newCluster(t testing.TB, n int) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), servers: map[core.ReplicaID]*Server{}}
	listeners := map[core.ReplicaID]net.Listener{}
	for id := core.ReplicaID(1); int(id) <= n; id++ {
		l := listen(t, anyPort)
		listeners[id] = l
		c.founding = append(c.founding, core.Member{ID: id, Address: l.Addr().String()})
	}
	for id, l := range listeners {
		c.start(id, l)
	}
	t.Cleanup(func() {
		for _, s := range c.servers {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return c
}

const anyPort = "127.0.0.1:0"

func listen(t testing.TB, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (c *cluster) config(id core.ReplicaID, l net.Listener) Config {
	return Config{
		ID: id, Cluster: 0x5ea, Dir: filepath.Join(c.dir, fmt.Sprint(id)), Founding: c.founding, Machine: kv.New(kv.DefaultLimits()),
		Listener: l, Logger: slog.New(slog.NewTextHandler(c.t.Output(), nil)),
	}
}

func (c *cluster) start(id core.ReplicaID, l net.Listener) *Server {
	c.t.Helper()
	s, err := Start(c.config(id, l))
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	c.servers[id] = s
	c.mu.Unlock()
	return s
}

// running returns the replicas that have not been stopped.
func (c *cluster) running() []*Server { return slices.Collect(maps.Values(c.servers)) }

// heldLeader returns a leader that stays, however busy the machine is; see package testleader.
func (c *cluster) heldLeader() *Server {
	c.t.Helper()
	testleader.Hold(c.t, c.running())
	return c.leader()
}

// leader waits until a replica accepts a write, and returns it.
func (c *cluster) leader() *Server {
	c.t.Helper()
	for begin := time.Now(); time.Since(begin) < 20*time.Second; time.Sleep(5 * time.Millisecond) {
		for _, s := range c.servers {
			if _, err := s.Propose(c.t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("leader")})); err == nil {
				return s
			}
		}
	}
	c.t.Fatal("no leader")
	return nil
}

func do(t testing.TB, s *Server, c kv.Command) (r kv.Reply) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	f := s.Propose
	if c.ReadOnly() {
		f = func(ctx context.Context, q []byte) (Result, error) { return s.Read(ctx, q, Linearizable) }
	}
	result, err := f(ctx, kv.AppendCommand(nil, &c))
	for errors.Is(err, ErrNotLeader) && ctx.Err() == nil {
		time.Sleep(5 * time.Millisecond)
		result, err = f(ctx, kv.AppendCommand(nil, &c))
	}
	if err == nil {
		err = kv.DecodeReply(result.Reply, &r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Every replica can read a write, and the cluster stays available when the leader stops.
func TestCluster(t *testing.T) {
	c := newCluster(t, 3)
	l := c.heldLeader()
	do(t, l, kv.Command{Op: kv.OpPut, Key: []byte("ship"), Value: []byte("Fram")})
	for id, s := range c.servers {
		if r := do(t, s, kv.Command{Op: kv.OpGet, Key: []byte("ship")}); string(r.Value) != "Fram" {
			t.Errorf("replica %d has %q", id, r.Value)
		}
		if s != l {
			var refused *RefusedError
			_, err := s.Propose(t.Context(), nil)
			if !errors.Is(err, ErrNotLeader) || !errors.As(err, &refused) || refused.Leader != l.config.ID || refused.Address == "" {
				t.Errorf("replica %d: %v", id, err)
			}
		}
	}
	testleader.Release(t, c.running())
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	delete(c.servers, l.config.ID)
	if r := do(t, c.heldLeader(), kv.Command{Op: kv.OpGet, Key: []byte("ship")}); string(r.Value) != "Fram" {
		t.Errorf("lost: %+v", r)
	}
	// It comes back at the same address, and catches up.
	listener, err := net.Listen("tcp", c.founding[l.config.ID-1].Address)
	if err != nil {
		t.Fatal(err)
	}
	s := c.start(l.config.ID, listener)
	if r := do(t, s, kv.Command{Op: kv.OpGet, Key: []byte("ship")}); string(r.Value) != "Fram" {
		t.Errorf("lost: %+v", r)
	}
}

// Sequential small writes take a disk block each. They still trigger a snapshot, so the log stays bounded.
func TestLogOfSmallWrites(t *testing.T) {
	t.Parallel()
	l := listen(t, anyPort)
	s, err := Start(Config{ID: 1, Cluster: 1, Dir: filepath.Join(t.TempDir(), "data"), Founding: []core.Member{{ID: 1}},
		Machine: kv.New(kv.DefaultLimits()), Listener: l, SnapshotBytes: 256 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for range 200 {
		do(t, s, kv.Command{Op: kv.OpIncrement, Key: []byte("n"), Delta: 1})
	}
	for begin := time.Now(); time.Since(begin) < 10*time.Second; time.Sleep(time.Millisecond) {
		if st, err := s.Status(t.Context()); err != nil {
			t.Fatal(err)
		} else if st.Snapshot.Index > 0 {
			return
		}
	}
	t.Error("no snapshot after 200 writes of 8 KiB")
}

// The log also stays bounded if the replica restarts before it has written much.
func TestLogOfManyStarts(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	for range 20 {
		l := listen(t, anyPort)
		s, err := Start(Config{ID: 1, Cluster: 1, Dir: dir, Founding: []core.Member{{ID: 1}},
			Machine: kv.New(kv.DefaultLimits()), Listener: l, SnapshotBytes: 256 << 10})
		if err != nil {
			t.Fatal(err)
		}
		for range 10 {
			do(t, s, kv.Command{Op: kv.OpIncrement, Key: []byte("n"), Delta: 1})
		}
		st, err := s.Status(t.Context())
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
		if st.Snapshot.Index > 0 {
			return
		}
	}
	t.Error("no snapshot after 20 starts")
}

// Each request is answered exactly once, whatever stage it is in when the server is closed.
func TestAnswersAtTheEnd(t *testing.T) {
	t.Parallel()
	l := listen(t, anyPort)
	s, err := Start(Config{ID: 1, Cluster: 1, Dir: filepath.Join(t.TempDir(), "data"), Founding: []core.Member{{ID: 1}},
		Machine: kv.New(kv.DefaultLimits()), Listener: l})
	if err != nil {
		t.Fatal(err)
	}
	do(t, s, kv.Command{Op: kv.OpPut, Key: []byte("n")})
	answers := make([]atomic.Int32, 5000)
	go func() {
		time.Sleep(time.Millisecond)
		_ = s.Close()
	}()
	for i := range answers {
		if s.ProposeAsync([]byte("x"), func(Result, error) { answers[i].Add(1) }) != nil {
			answers[i].Add(1)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for i := range answers {
		if n := answers[i].Load(); n != 1 {
			t.Fatalf("request %d is answered %d times", i, n)
		}
	}
}

// A replica that was down while another one moved still dials the old address. They connect anyway when the one that
// moved leads.
func TestLeaderThatHasMovedIsFound(t *testing.T) {
	c := newCluster(t, 3)
	c.leader()
	stop := func(id core.ReplicaID) {
		if err := c.servers[id].Close(); err != nil {
			t.Fatal(err)
		}
		delete(c.servers, id)
	}
	stop(3)
	l := listen(t, anyPort)
	change := core.Change{Operations: []core.Operation{{Kind: confchange.Update, ID: 1, Address: l.Addr().String()}}}
	// Nothing listens at the new address yet, so this may commit only after the move.
	if err := c.heldLeader().Change(t.Context(), change); err != nil && !errors.Is(err, ErrUnknown) {
		t.Fatal(err)
	}
	testleader.Release(t, c.running())
	stop(1)
	first := c.start(1, l)
	for leader := c.heldLeader(); leader != first; leader = c.leader() {
		_ = leader.Transfer(t.Context(), 1)
	}
	again := listen(t, c.founding[2].Address)
	third := c.start(3, again)
	do(t, first, kv.Command{Op: kv.OpPut, Key: []byte("ship"), Value: []byte("Fram")})
	if r := do(t, third, kv.Command{Op: kv.OpGet, Key: []byte("ship")}); string(r.Value) != "Fram" {
		t.Errorf("replica 3 has %q", r.Value)
	}
}
