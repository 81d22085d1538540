package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// pipes is an in-memory network, for tests that run on the simulated clock of testing/synctest.
type pipes struct {
	mu        sync.Mutex
	listeners map[string]*pipeListener
	conns     []*pipe
}

type pipeListener struct {
	address string
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: l.address} }

// pipe is one end of a connection. While it is dead, writes are lost and nothing arrives, without an error at either
// end.
type pipe struct {
	net.Conn
	from, to string
	mu       sync.Mutex
	dead     bool
	closed   chan struct{}
	once     sync.Once
}

func (p *pipe) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

func (p *pipe) Write(b []byte) (int, error) {
	if p.isDead() {
		return len(b), nil
	}
	return p.Conn.Write(b)
}

func (p *pipe) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if err != nil && p.isDead() {
		<-p.closed // the other end has closed, but this end must not notice
	}
	return n, err
}

func (p *pipe) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.Conn.Close()
}

func (n *pipes) listen(address string) net.Listener {
	l := &pipeListener{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = l
	return l
}

// dial returns a replica's Config.Dial.
func (n *pipes) dial(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		n.mu.Lock()
		l := n.listeners[to]
		n.mu.Unlock()
		if l == nil {
			return nil, errors.New("connection refused")
		}
		a, b := net.Pipe()
		here := &pipe{Conn: a, from: from, to: to, closed: make(chan struct{})}
		there := &pipe{Conn: b, from: to, to: from, closed: make(chan struct{})}
		select {
		case l.conns <- there:
		case <-l.closed:
			return nil, errors.New("listener closed")
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		n.mu.Lock()
		n.conns = append(n.conns, here, there)
		n.mu.Unlock()
		return here, nil
	}
}

// cut silently kills all existing connections between two replicas.
func (n *pipes) cut(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		if (c.from == a && c.to == b) || (c.from == b && c.to == a) {
			c.mu.Lock()
			c.dead = true
			c.mu.Unlock()
		}
	}
}

// inMemory runs f with three replicas on an in-memory network.
func inMemory(t *testing.T, f func(t *testing.T, n *pipes, servers []*Server)) {
	synctest.Test(t, func(t *testing.T) {
		n := &pipes{listeners: map[string]*pipeListener{}}
		var founding []core.Member
		for id := core.ReplicaID(1); id <= 3; id++ {
			founding = append(founding, core.Member{ID: id, Address: strconv.Itoa(int(id))})
		}
		var servers []*Server
		for _, m := range founding {
			s, err := Start(Config{ID: m.ID, Cluster: 1, Dir: filepath.Join(t.TempDir(), "data"), Founding: founding, Machine: kv.New(kv.DefaultLimits()),
				Listener: n.listen(m.Address), Dial: n.dial(m.Address), Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
			if err != nil {
				t.Fatal(err)
			}
			servers = append(servers, s)
		}
		f(t, n, servers)
		for _, s := range servers {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// leads waits until one of the servers leads.
func leads(t *testing.T, servers []*Server) *Server {
	t.Helper()
	for range 1000 {
		for _, s := range servers {
			if st, err := s.Status(t.Context()); err == nil && st.Role == core.RoleLeader {
				return s
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("no leader in 10 s")
	return nil
}

// A silently dead connection is replaced within five ping intervals.
func TestDeadConnection(t *testing.T) {
	t.Parallel()
	inMemory(t, func(t *testing.T, n *pipes, servers []*Server) {
		l := leads(t, servers)
		time.Sleep(time.Second)
		peer := servers[int(l.config.ID)%3]
		before := l.peers.Link(peer.config.ID)
		n.cut(l.config.Founding[l.config.ID-1].Address, l.config.Founding[peer.config.ID-1].Address)
		time.Sleep(2500 * time.Millisecond)
		// What is written now arrives at the peer over the new connection.
		if _, err := l.Propose(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("ship")})); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		r, err := peer.Read(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte("ship")}), Stale)
		var reply kv.Reply
		if err == nil {
			err = kv.DecodeReply(r.Reply, &reply)
		}
		if err != nil || reply.Status != kv.StatusOK {
			t.Errorf("%v, %v", reply.Status, err)
		}
		if s := before.Status(); s.State != transport.LinkConnected {
			t.Errorf("the link is %s", s.State)
		}
	})
}

// After Shutdown another replica leads immediately, without waiting for an election timeout.
func TestShutdownHandsOver(t *testing.T) {
	t.Parallel()
	inMemory(t, func(t *testing.T, _ *pipes, servers []*Server) {
		l := leads(t, servers)
		if _, err := l.Propose(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("ship")})); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		if err := l.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if next := leads(t, servers); next == l || time.Since(begin) > 100*time.Millisecond {
			t.Errorf("replica %d leads after %v", next.config.ID, time.Since(begin))
		}
	})
}
