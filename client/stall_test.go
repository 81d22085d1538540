package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
)

// oneConn is a listener that accepts a single connection.
type oneConn struct {
	net.Listener
	conn net.Conn
}

func (l *oneConn) Accept() (c net.Conn, err error) {
	c, l.conn = l.conn, nil
	if c == nil {
		err = io.EOF
	}
	return c, err
}

func (l *oneConn) Close() error { return nil }

// inMemory runs f in simulated time, with a client of the replicas a:1 and b:1. hang blocks until the client gives up.
func inMemory(t *testing.T, serve func(w http.ResponseWriter, q *http.Request, hang func()), f func(*testing.T, *Client)) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Addresses: []string{"a:1", "b:1"}, Dial: func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			_ = http.Serve(&oneConn{conn: there}, http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				serve(w, q, func() { <-q.Context().Done() })
			}))
			return here, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		f(t, c)
	})
}

func TestClientLeavesAnAddressThatHangs(t *testing.T) {
	firstHangs := func(_ http.ResponseWriter, q *http.Request, hang func()) {
		if q.Host == "a:1" {
			hang()
		}
	}
	inMemory(t, firstHangs, func(t *testing.T, c *Client) {
		if _, err := c.Call(t.Context(), "POST", "/v1/members", nil); !errors.Is(err, ErrUnknown) {
			t.Errorf("at the address that hangs: %v", err)
		}
		if _, err := c.Call(t.Context(), "POST", "/v1/members", nil); err != nil {
			t.Errorf("the next request: %v", err)
		}
	})
	inMemory(t, firstHangs, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := c.Call(ctx, "GET", "/v1/status", nil); err != nil {
			t.Errorf("with a deadline shorter than one attempt: %v", err)
		}
	})
}

func TestBackupEndsIfItsReplicaHangs(t *testing.T) {
	for _, c := range []struct {
		name, sent string // before the replica a:1 goes silent
		alive      bool   // it still answers other requests
		want       string // the backup; empty: an error
	}{
		{"before the backup begins", "", false, backupOf("b:1")},
		{"during the backup", backupHead, false, ""},
		{"only its connection", backupHead, true, ""},
	} {
		var hung atomic.Bool
		inMemory(t, func(w http.ResponseWriter, q *http.Request, hang func()) {
			switch backup := q.URL.Path == "/v1/backup"; {
			case q.Host == "b:1" && backup:
				time.Sleep(time.Hour) // a large store is not a hang
				_, _ = io.WriteString(w, backupOf("b:1"))
			case q.Host == "a:1" && backup:
				hung.Store(!c.alive)
				if c.sent != "" {
					_, _ = io.WriteString(w, c.sent)
					_ = http.NewResponseController(w).Flush()
				}
				hang()
			case q.Host == "a:1" && hung.Load():
				hang()
			}
		}, func(t *testing.T, cl *Client) {
			var got strings.Builder
			_, err := cl.Backup(t.Context(), &got)
			if (c.want == "" && !errors.Is(err, context.DeadlineExceeded)) || (c.want != "" && (err != nil || got.String() != c.want)) {
				t.Errorf("%s: %q, %v", c.name, got.String(), err)
			}
		})
	}
}

// If all open connections go silent at once, a watch loses one timeout, and not one for each idle connection.
func TestWatchLeavesSilentConnections(t *testing.T) {
	var silent sync.Map // of servers, each of which has one connection
	inMemory(t, func(w http.ResponseWriter, q *http.Request, hang func()) {
		conn := q.Context().Value(http.ServerContextKey)
		if _, old := silent.Load(conn); q.URL.Path != "/v1/watch" {
			silent.Store(conn, true)
			time.Sleep(100 * time.Millisecond) // concurrent calls need their own connections
		} else if old {
			hang()
		} else {
			_, _ = io.WriteString(w, "id: 1\ndata: [{\"index\":1,\"key\":\"k\",\"version\":1}]\n\n")
		}
	}, func(t *testing.T, c *Client) {
		var calls sync.WaitGroup
		for i := range 8 {
			calls.Go(func() { _, _ = c.cluster.Send(t.Context(), i%2, "GET", "/v1/status", nil, true) })
		}
		calls.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), failover.IdleTimeout*3/2)
		defer cancel()
		for _, err := range c.Watch(ctx, WatchOptions{}) {
			if err != nil {
				t.Error(err)
			}
			break
		}
	})
}

// The same holds for a call, which would otherwise spend an attempt on each idle connection.
func TestCallLeavesSilentConnections(t *testing.T) {
	var silent sync.Map
	inMemory(t, func(_ http.ResponseWriter, q *http.Request, hang func()) {
		conn := q.Context().Value(http.ServerContextKey)
		if _, old := silent.Load(conn); q.URL.Path == "/v1/status" {
			silent.Store(conn, true)
			time.Sleep(100 * time.Millisecond)
		} else if old {
			hang()
		}
	}, func(t *testing.T, c *Client) {
		var calls sync.WaitGroup
		for i := range 8 {
			calls.Go(func() { _, _ = c.cluster.Send(t.Context(), i%2, "GET", "/v1/status", nil, true) })
		}
		calls.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := c.Call(ctx, "GET", "/v1/members", nil); err != nil {
			t.Error(err)
		}
	})
}
