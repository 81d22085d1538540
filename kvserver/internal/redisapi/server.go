// Package redisapi serves the store to Redis clients; docs/kvd/redis.md is its manual.
//
// conn.go reads commands from a connection, commands.go looks them up, and run.go turns them into transactions of the
// store. Most other files implement one group of commands each.
package redisapi

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// Limits shared by all Redis clients.
const (
	connsMax = 10_000
	// budgetBytes covers long commands, open transactions and unread replies.
	budgetBytes = 128 << 20
)

// Server serves the Redis clients of one replica.
type Server struct {
	service  *store.Service
	metrics  collector
	commands map[string]*command
	started  time.Time
	timeout  time.Duration // commandTimeout, except in tests
	budget   node.Budget
	cursors  cursors
	groups   groups
	scripts  scripts
	ids      atomic.Int64  // of connections
	retrying chan struct{} // lock held while a transaction retries after a conflict
	listings chan struct{} // semaphore of size listingsMax

	context context.Context // canceled by Close
	stop    context.CancelFunc
	window  atomic.Pointer[window]
	running sync.WaitGroup

	mu        sync.Mutex
	listeners []net.Listener
	conns     map[*clientConn]bool
	closing   atomic.Bool // connections close as soon as they are idle
}

// New returns a server. Close releases it.
func New(s *store.Service) *Server {
	r := &Server{service: s, commands: commandTable(), started: time.Now(), conns: map[*clientConn]bool{},
		retrying: make(chan struct{}, 1), listings: make(chan struct{}, listingsMax)}
	r.metrics.server, r.metrics.since = r, r.started
	trail := serverenv.EnvOf(s.Server).Audit
	r.budget.Max = budgetBytes
	r.timeout = commandTimeout
	r.scripts.init()
	trail.Register("Redis clients", func() bool { return r.budget.Used() != 0 })
	r.context, r.stop = context.WithCancel(context.Background())
	return r
}

// Collector returns the metrics of Redis clients.
func (r *Server) Collector() prometheus.Collector { return &r.metrics }

// Serve accepts clients on l until Shutdown or Close, or until l fails. It closes l.
func (r *Server) Serve(l net.Listener) error {
	defer l.Close()
	r.mu.Lock()
	r.listeners = append(r.listeners, l)
	r.mu.Unlock()
	for open := !r.closing.Load(); open; {
		conn, err := l.Accept()
		switch {
		case err == nil:
			open = r.connect(conn)
		case r.closing.Load():
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default: // too many open files, for example
			r.service.Logger.Warn("cannot accept a Redis connection", "error", err)
			time.Sleep(20 * time.Millisecond)
		}
	}
	return nil
}

// connect starts to serve a client, unless there are too many. It returns false if no further client will be served.
func (r *Server) connect(conn net.Conn) bool {
	c := newClientConn(r, conn)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closing.Load() && !r.joinsStop(c) {
		_ = conn.Close()
		return false
	}
	r.running.Add(1)
	if len(r.conns) < connsMax {
		r.conns[c] = true
		go c.serve()
		return true
	}
	go func() {
		defer r.running.Done()
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		_, _ = conn.Write([]byte("-ERR max number of clients reached\r\n"))
	}()
	return true
}

// joinsStop reports whether a client that arrives during Shutdown can be served while the others finish. That happens if the
// listener stays open. The caller holds r.mu.
func (r *Server) joinsStop(c *clientConn) bool {
	for other := range r.conns { // all have the same stop
		return r.context.Err() == nil && c.guard.JoinStop(other.guard)
	}
	return false
}

func (r *Server) drop(c *clientConn) {
	r.mu.Lock()
	delete(r.conns, c)
	r.mu.Unlock()
}

// Shutdown stops accepting clients, closes each connection once its pipeline is answered, and closes the rest when ctx
// is done.
func (r *Server) Shutdown(ctx context.Context) error {
	r.maybeKeepPortsOpen()
	r.stopAccepting(func(c *clientConn) { c.guard.Stop(ctx) })
	done := make(chan struct{})
	go func() {
		r.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return r.Close()
	case <-ctx.Done():
	}

	r.stopAccepting(func(c *clientConn) { c.guard.Release() })
	select {
	case <-done:
	case <-time.After(resp.ReleaseTime):
	}
	return r.Close()
}

// maybeKeepPortsOpen keeps the listeners that can do so open during the stop, if a client needs that; see resp.Port.
func (r *Server) maybeKeepPortsOpen() {
	r.mu.Lock()
	defer r.mu.Unlock()
	needed := false
	for c := range r.conns {
		needed = needed || c.isGoRedis.Load()
	}
	for _, l := range r.listeners {
		if port, ok := l.(resp.Port); ok && needed {
			port.KeepOpen()
		}
	}
}

// Close closes all connections, and returns when their goroutines have exited.
func (r *Server) Close() error {
	r.stop()
	r.stopAccepting(func(c *clientConn) { _ = c.conn.Close() })
	r.running.Wait()
	r.service.Close()
	return nil
}

// stopAccepting closes the listeners, and calls interrupt for each connection.
func (r *Server) stopAccepting(interrupt func(*clientConn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closing.Store(true)
	for _, l := range r.listeners {
		_ = l.Close()
	}
	for c := range r.conns {
		interrupt(c)
	}
}

// refusalError is the reply with which the guard of a connection refuses a command.
type refusalError string

func (e refusalError) Error() string { return string(e) }

// errorReply returns the Redis error for err. Some clients retry automatically after certain error codes, so those
// codes must not be used if the command may have taken effect.
func errorReply(err error) string {
	if refusal, ok := errors.AsType[refusalError](err); ok {
		return string(refusal)
	}

	e := node.ErrorOf(err)
	switch status, _ := node.StatusOf(e); {
	case e.Applied == "unknown":
		return "UNKNOWN " + e.Message
	case errors.Is(err, errScriptsBusy):
		return "BUSY " + e.Message + nothingDone + "; try again later"
	case e.Code == "busy":
		return "BUSY the request queue is full, and nothing was done; try again later"
	case e.Code == "quota_exceeded":
		return "OOM command not allowed: " + e.Message
	case e.Code == "timeout":
		return "CLUSTERDOWN no answer in time from the cluster, and nothing was done"
	case status == node.Codes["no_leader"]:
		return "CLUSTERDOWN " + e.Message + ", and nothing was done"
	}
	return "ERR " + e.Message
}
