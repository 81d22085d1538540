package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
)

// caller makes single calls, in the way of the point. A write returns nil, server.ErrUnknown, or a refusal.
type caller struct {
	*cluster
	leader atomic.Int64    // the one that Propose and ProposeAsync try first
	ctx    context.Context // ends with the load

	mu   sync.Mutex
	idle map[int][]*respclient.Conn // by replica
}

func (c *caller) context() (context.Context, context.CancelFunc) {
	if c.point.Timeout == 0 {
		return context.WithCancel(c.ctx)
	}
	return context.WithTimeout(c.ctx, c.point.Timeout)
}

var narrowValue = bytes.Repeat([]byte("v"), goodput.NarrowCommandBytes)

// value returns what a write stores.
func (c *caller) value() []byte {
	if c.point.Narrow {
		return narrowValue
	}
	return narrowValue[:1]
}

func (c *caller) write(at int) error {
	ctx, cancel := c.context()
	defer cancel()
	switch c.point.Call {
	case goodput.Submit:
		_, err := c.server(at).Submit(ctx, c.value())
		return err
	case goodput.HTTP:
		return c.put(at)
	case goodput.Redis:
		return c.set(at)
	}

	for {
		err := c.propose(ctx, c.server(int(c.leader.Load())))
		refused, _ := errors.AsType[*server.RefusedError](err)
		if !errors.Is(err, server.ErrNotLeader) || ctx.Err() != nil {
			return err
		}
		if refused.Leader != 0 {
			c.leader.Store(int64(refused.Leader))
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (c *caller) propose(ctx context.Context, s *server.Server) error {
	if c.point.Call == goodput.Propose {
		_, err := s.Propose(ctx, c.value())
		return err
	}

	outcome := make(chan error, 1)
	if err := s.ProposeAsync(c.value(), func(_ server.Result, err error) { outcome <- err }); err != nil {
		return err
	}
	return <-outcome
}

func (c *caller) put(at int) error {
	request := httptest.NewRequestWithContext(c.ctx, http.MethodPut, "http://localhost/v1/kv/k", bytes.NewReader(c.value()))
	request.Header.Set("Timeout-Ms", fmt.Sprint(c.point.Timeout.Milliseconds()))
	response := httptest.NewRecorder()
	c.handlers[at-1].ServeHTTP(response, request)
	switch {
	case response.Code < http.StatusMultipleChoices:
		return nil
	case strings.Contains(response.Body.String(), `"applied":"no"`):
		return server.ErrBusy
	}
	return server.ErrUnknown
}

func (c *caller) set(at int) error {
	conn := c.takeConn(at)
	reply := conn.Call("SET", "k", string(c.value()))
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case reply == "+OK":
		c.idle[at] = append(c.idle[at], conn)
		return nil
	case reply == respclient.Lost || strings.HasPrefix(reply, "-UNKNOWN"):
		conn.Close()
		return server.ErrUnknown
	}
	conn.Close() // it may refuse the rest of what it takes for a pipeline
	return server.ErrBusy
}

func (c *caller) takeConn(at int) *respclient.Conn {
	c.mu.Lock()
	if n := len(c.idle[at]); n > 0 {
		defer c.mu.Unlock()
		conn := c.idle[at][n-1]
		c.idle[at] = c.idle[at][:n-1]
		return conn
	}
	c.mu.Unlock()

	conn := &respclient.Conn{
		Dial:    func() (net.Conn, error) { return c.clients.Dial(context.Background(), redisAddress(at)) },
		Timeout: func() time.Duration { return time.Minute },
	}
	check(conn.Connect())
	return conn
}

var query = kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte("k")})

// read waits for a leader, as the store's protocols do.
func (c *caller) read(at int) error {
	ctx, cancel := c.context()
	defer cancel()
	for {
		_, err := c.server(at).Read(ctx, query, server.Linearizable)
		if !errors.Is(err, server.ErrNotLeader) || ctx.Err() != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
