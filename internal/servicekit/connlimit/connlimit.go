// Package connlimit bounds a replica's client connections, so that clients cannot use up the file descriptors that its
// log and its peers need.
package connlimit

import (
	"container/list"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// Max returns the number of client connections that the process's descriptor limit leaves after a reserve.
func Max() int {
	all := system.DescriptorsMax()
	return max(all-64-min(all/8, 1024), 8)
}

// Limit is a number of connections that several listeners share. At the limit, a new connection replaces the HTTP
// connection that has been idle for longest. If none is idle, it is refused.
type Limit struct {
	max    int
	logger *slog.Logger

	mu     sync.Mutex
	open   int
	idle   list.List // of *conn, the oldest first
	warned time.Time
}

// New returns a limit of max connections.
func New(max int, logger *slog.Logger) *Limit { return &Limit{max: max, logger: logger} }

// Listen counts the connections of l, which gets at most percent of the limit. It sends refusal, which must be short,
// to each connection that it refuses.
func (m *Limit) Listen(l net.Listener, percent int, refusal string) net.Listener {
	return &listener{Listener: l, limit: m, max: max(int(int64(m.max)*int64(percent)/100), 1), refusal: refusal}
}

// ConnState is for the http.Server field of that name. It tells the limit which connections are idle.
func (m *Limit) ConnState(nc net.Conn, state http.ConnState) {
	if secure, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = secure.NetConn()
	}
	c, ok := nc.(*conn)
	if !ok {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unlist(c)
	if state == http.StateIdle && !c.released {
		c.idle = m.idle.PushBack(c)
	}
}

func (m *Limit) unlist(c *conn) {
	if c.idle != nil {
		m.idle.Remove(c.idle)
		c.idle = nil
	}
}

// release frees the slot of c. The caller holds the lock.
func (m *Limit) release(c *conn) {
	m.unlist(c)
	if !c.released {
		c.released = true
		m.open--
		c.from.open--
	}
}

// admit takes a slot for a connection of l, and reports whether there was one.
func (m *Limit) admit(l *listener) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if oldest := m.idle.Front(); oldest != nil && m.open >= m.max {
		c := oldest.Value.(*conn)
		m.release(c)
		_ = c.Conn.Close()
	}
	if m.open < m.max && l.open < l.max {
		m.open++
		l.open++
		return true
	}
	if time.Since(m.warned) > time.Minute {
		m.warned = time.Now()
		m.logger.Warn("too many client connections; refusing new ones", "open", m.open, "limit", m.max)
	}
	return false
}

type listener struct {
	net.Listener
	limit     *Limit
	max, open int
	refusal   string
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.limit.admit(l) {
			return &conn{Conn: c, from: l}, nil
		}
		if l.refusal != "" && c.SetWriteDeadline(time.Now().Add(100*time.Millisecond)) == nil {
			_, _ = c.Write([]byte(l.refusal))
		}
		_ = c.Close()
	}
}

type conn struct {
	net.Conn
	from     *listener
	idle     *list.Element
	released bool
}

func (c *conn) Close() error {
	m := c.from.limit
	m.mu.Lock()
	m.release(c)
	m.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets a server finish its last response before it closes a TCP connection that has unread data.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
