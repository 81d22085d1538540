// Package redisapi serves the store to Redis clients; docs/redis.md is its manual. commands.go has the table of
// commands, run.go turns them into transactions of the store, and conn.go manages a connection.
package redisapi

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// Bounds of what clients of Redis take together.
const (
	redisConnsMax = 10_000
	// redisBytesMax is for everything that they have open: long commands, transactions, and replies that they do not read.
	redisBytesMax = 128 << 20
)

// Server answers the Redis clients of one replica.
type Server struct {
	service  *service.Service
	metrics  redisMetrics
	commands map[string]*redisCommand
	started  time.Time
	room     service.Budget
	cursors  cursors
	ids      atomic.Int64  // of connections
	turn     chan struct{} // held by a transaction that others have been in the way of; has room for one

	context context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	listeners []net.Listener
	conns     map[*redisConn]bool
	ending    atomic.Bool // connections end as soon as they have nothing to do
}

// New returns a server, which Close ends.
func New(s *service.Service) *Server {
	r := &Server{service: s, commands: redisTable(), started: time.Now(), conns: map[*redisConn]bool{}, turn: make(chan struct{}, 1)}
	r.metrics.face, r.metrics.since = r, r.started
	r.room.Max = redisBytesMax
	r.context, r.stop = context.WithCancel(context.Background())
	return r
}

// Collector returns the metrics of Redis clients.
func (r *Server) Collector() prometheus.Collector { return &r.metrics }

// Serve answers the clients that connect to l, until Shutdown or Close, or until l fails. It closes l.
func (r *Server) Serve(l net.Listener) error {
	defer l.Close()
	r.mu.Lock()
	r.listeners = append(r.listeners, l)
	r.mu.Unlock()
	for !r.ending.Load() {
		conn, err := l.Accept()
		switch {
		case err == nil:
			r.connect(conn)
		case r.ending.Load():
		case errors.Is(err, net.ErrClosed):
			return err
		default: // there are too many open files, for example
			r.service.Logger.Warn("a client of Redis could not connect", "error", err)
			time.Sleep(20 * time.Millisecond)
		}
	}
	return nil
}

// connect begins to serve a client, unless there are too many.
func (r *Server) connect(conn net.Conn) {
	c := newRedisConn(r, conn)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ending.Load() {
		_ = conn.Close()
		return
	}
	r.running.Add(1)
	if len(r.conns) < redisConnsMax {
		r.conns[c] = true
		go c.serve()
		return
	}
	go func() {
		defer r.running.Done()
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		_, _ = conn.Write([]byte("-ERR max number of clients reached\r\n"))
	}()
}

func (r *Server) drop(c *redisConn) {
	r.mu.Lock()
	delete(r.conns, c)
	r.mu.Unlock()
}

// Shutdown lets no more clients in, has those go who have got their answers, and closes the others when ctx ends.
func (r *Server) Shutdown(ctx context.Context) error {
	r.end(func(c *redisConn) { _ = c.conn.SetReadDeadline(time.Now()) })
	done := make(chan struct{})
	go func() {
		r.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return r.Close()
}

// Close ends all connections, and returns when nothing runs any more.
func (r *Server) Close() error {
	r.stop()
	r.end(func(c *redisConn) { _ = c.conn.Close() })
	r.running.Wait()
	r.service.Close()
	return nil
}

// end lets no more clients in, and tells the others.
func (r *Server) end(tell func(*redisConn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ending.Store(true)
	for _, l := range r.listeners {
		_ = l.Close()
	}
	for c := range r.conns {
		tell(c)
	}
}

// redisError says why a command could not be carried out. Some clients send a command again by themselves after some of the first
// words, so those must not be there when it may have taken effect.
func redisError(err error) string {
	e := service.ErrorOf(err)
	switch status, _ := service.StatusOf(e); {
	case e.Applied == "unknown":
		return "UNKNOWN " + e.Message
	case e.Code == "busy":
		return "BUSY too much is waiting already, and nothing was done; try again later"
	case e.Code == "timeout":
		return "CLUSTERDOWN no answer in time from the cluster, and nothing was done"
	case status == service.Codes["no_leader"]:
		return "CLUSTERDOWN " + e.Message + ", and nothing was done"
	}
	return "ERR " + e.Message
}
