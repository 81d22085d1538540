package failover

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// slowLink delivers 1 KiB in 40 ms to each connection, and nothing once it has delivered bytesMax.
type slowLink struct {
	net.Conn
	bytesMax int
	closed   chan struct{}
	once     sync.Once
}

func (c *slowLink) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *slowLink) Read(b []byte) (int, error) {
	if c.bytesMax <= 0 {
		<-c.closed
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Read(b[:min(len(b), 1<<10)])
	c.bytesMax -= n
	time.Sleep(time.Duration(n) * 40 * time.Millisecond >> 10)
	return n, err
}

// throttle gives the client's later connections a slowLink.
func (e *echo) throttle(bytesMax int) {
	e.client.Close()
	e.client.transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := e.dial(ctx, network, address)
		return &slowLink{Conn: conn, bytesMax: bytesMax, closed: make(chan struct{})}, err
	}
}

// Each reply takes longer than an attempt's timeout, or waits for longer than that behind others in its batch.
func TestArrivingRepliesAreNotAbandoned(t *testing.T) {
	const callers = 40
	for _, size := range []int{sharedBytesMax / 2, 4 * sharedBytesMax} {
		withEcho(t, func(t *testing.T, e *echo) {
			e.throttle(1 << 30)
			command := make([]byte, size)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var calls sync.WaitGroup
			var repeated atomic.Int32
			for range callers {
				calls.Go(func() {
					a, err := e.client.SendCommand(ctx, 0, Write, kvapi.CommandPath, command)
					if err != nil || a.Repeated || !bytes.Equal(a.Body, command) {
						repeated.Add(1)
					}
				})
			}
			calls.Wait()

			if repeated.Load() != 0 || len(e.executed) != callers || (len(e.batches) > 0) != (size < sharedBytesMax) {
				t.Errorf("with %d bytes, %d calls fail or are repeated; %d commands are executed, with %d batches",
					size, repeated.Load(), len(e.executed), len(e.batches))
			}
		})
	}
}

func TestAttemptEndsWhenItsReplyFallsSilent(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		e.throttle(75 << 10) // three seconds
		begin := time.Now()
		q := &request{method: "POST", path: kvapi.CommandPath, body: make([]byte, 128<<10)}
		a, err := e.client.attempt(t.Context(), time.Second, "replica:1", q)
		took := time.Since(begin)
		if !errors.Is(err, context.DeadlineExceeded) || !a.Uncertain || took < 3*time.Second || took > 5*time.Second {
			t.Errorf("after %v, the attempt returns %v; uncertain: %t", took, err, a.Uncertain)
		}
	})
}

func TestEachCallOfABatchHasItsOwnTimeout(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		e.onBatch = func(_ http.ResponseWriter, q *http.Request) { <-q.Context().Done() }
		e.client.lanes[0][Write].open = kvapi.BatchCallsMax // so that all calls wait for one batch
		var calls sync.WaitGroup
		for _, timeout := range []time.Duration{2 * time.Second, time.Second, 4 * time.Second, time.Second} {
			calls.Go(func() {
				begin := time.Now()
				a, err := e.client.attempt(t.Context(), timeout, "replica:1", &request{path: kvapi.CommandPath, kind: Write})
				if took := time.Since(begin); took != timeout || !errors.Is(err, context.DeadlineExceeded) || !a.Uncertain {
					t.Errorf("with a timeout of %v, the attempt returns %v after %v; uncertain: %t", timeout, err, took, a.Uncertain)
				}
			})
			time.Sleep(lingerMax / 10)
		}
		calls.Wait()

		e.mu.Lock()
		defer e.mu.Unlock()
		if len(e.batches) != 1 || len(e.batches[0]) != 4 {
			t.Errorf("the batches are %v, want one with all calls", e.batches)
		}
	})
}
