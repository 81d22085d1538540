package redis

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
)

// While the budget is exhausted, large commands and replies are refused and small ones pass. All memory is returned.
func TestBudget(t *testing.T) {
	s := New(node.New(nil, node.Options{}), func(_ context.Context, c *Command, out *resp.Reply) {
		if c.Name == "panic" {
			panic("as told")
		}
		out.Bulk(make([]byte, 4*smallBytes))
	})
	talk := func(text string) string {
		near, far := net.Pipe()
		done := make(chan struct{})
		go func() { s.serve(newClient(far)); close(done) }()
		go func() { _, _ = io.WriteString(near, text+"QUIT\r\n") }()
		replies, _ := io.ReadAll(near)
		<-done
		return string(replies[:min(len(replies), 8)])
	}
	large := "*1\r\n$200000\r\n" + strings.Repeat("x", 200000) + "\r\n"
	if got := talk(large) + talk("PANIC\r\n"); got != "$262144\r" || s.Budget.Used() != 0 {
		t.Errorf("%q, and %d bytes are left", got, s.Budget.Used())
	}
	s.Budget.Take(BudgetBytes)
	for text, want := range map[string]string{large: "-BUSY to", "GET\r\n": "-UNKNOWN", "PING\r\n": "+PONG\r\n+"} {
		if got := talk(text); got != want || s.Budget.Used() != BudgetBytes {
			t.Errorf("%.20q: %q, and %d bytes are in use", text, got, s.Budget.Used())
		}
	}
}

// A command that exceeds the budget does not end its pipeline, which clients would send again.
func TestBudgetKeepsAPipeline(t *testing.T) {
	s := New(node.New(nil, node.Options{}), func(_ context.Context, _ *Command, out *resp.Reply) { out.Int(1) })
	s.Budget.Take(BudgetBytes)
	near, far := net.Pipe()
	defer near.Close()
	go s.serve(newClient(far))
	go func() {
		_, _ = io.WriteString(near, "INCR\r\n*1\r\n$200000\r\n"+strings.Repeat("x", 200000)+"\r\nPING\r\nQUIT\r\n")
	}()

	all, _ := io.ReadAll(near) // it ends with the connection
	replies := string(all)
	if !strings.HasPrefix(replies, ":1\r\n-BUSY ") || !strings.HasSuffix(replies, "later\r\n+PONG\r\n+OK\r\n") {
		t.Errorf("the replies are %q", replies)
	}
}

// A stop answers a whole pipeline, and runs the hooks without waiting for a client that keeps sending.
func TestShutdown(t *testing.T) {
	const commands = 2000
	synctest.Test(t, func(t *testing.T) {
		s := New(node.New(nil, node.Options{}), func(_ context.Context, c *Command, out *resp.Reply) {
			c.conn = 1
			time.Sleep(time.Millisecond)
			out.Status("OK")
		})
		var hooked atomic.Bool
		s.Closed = append(s.Closed, func(context.Context, uint64) { hooked.Store(true) })

		const address = "10.0.0.1:6379"
		network := streams.New(streams.Options{Delay: 100 * time.Microsecond})
		listener := network.NewHost(0, "replica").Listen(address)
		var running sync.WaitGroup
		defer running.Wait()
		running.Go(func() { _ = s.Serve(listener) }) // it has no error
		conn, err := network.NewHost(1, "client").Dial(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		_, _ = io.WriteString(conn, strings.Repeat("INCR number\r\n", commands)) // the replies report a failure
		time.Sleep(5 * time.Millisecond)
		running.Go(func() { _ = s.Shutdown(t.Context()) }) // it has no error
		replies, _ := io.ReadAll(conn)
		answered := strings.Count(string(replies), "+OK")
		if answered != commands {
			t.Errorf("%d of %d commands were answered", answered, commands)
		}

		for range 4 {
			_, _ = io.WriteString(conn, "PING\r\n") // it only keeps the connection open
			time.Sleep(500 * time.Millisecond)
		}
		if !hooked.Load() {
			t.Error("the hook waits for the client")
		}
	})
}

// A stop answers every command of a pipeline that arrives over a slow link. It executes the commands unless they take too
// long to arrive, and its timeout cuts no reply short.
func TestShutdownAnswersASlowPipeline(t *testing.T) {
	const gap = 25 * time.Millisecond
	for name, c := range map[string]struct {
		commands int
		timeout  time.Duration
		refuses  bool
	}{
		"short":       {20, time.Minute, false},
		"out of time": {20, 20 * gap, true},
		"long":        {140, time.Minute, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var executed atomic.Int64
			s := New(node.New(nil, node.Options{}), func(_ context.Context, _ *Command, out *resp.Reply) {
				executed.Add(1)
				out.Status("OK")
			})
			near, far := net.Pipe()
			s.unlessClosing(func() { s.start(newClient(far)) })

			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			time.AfterFunc(5*gap, func() { _ = s.Shutdown(ctx) }) // it has no error
			go func() {
				for range c.commands {
					_, _ = io.WriteString(near, "INCR n\r\n") // the replies report a failure
					time.Sleep(gap)
				}
			}()

			replies, _ := io.ReadAll(near) // it ends with the connection
			done, refused := strings.Count(string(replies), "+OK\r\n"), strings.Count(string(replies), "nothing was done\r\n")
			if done+refused != c.commands || done != int(executed.Load()) || (refused > 0) != c.refuses {
				t.Errorf("%s: %d commands were executed, %d acknowledged and %d refused", name, executed.Load(), done, refused)
			}
			time.Sleep(time.Duration(c.commands) * gap) // for the goroutines to end
		})
	}
}

// These libraries share a connection among their callers, and report a command without a reply as unknown.
func TestShutdownAnswersLibrariesThatResendNothing(t *testing.T) {
	for _, library := range []string{"node-redis", "rueidis"} {
		synctest.Test(t, func(t *testing.T) {
			s := New(node.New(nil, node.Options{}), func(_ context.Context, _ *Command, out *resp.Reply) { out.Status("OK") })
			near, far := net.Pipe()
			s.unlessClosing(func() { s.start(newClient(far)) })
			time.AfterFunc(time.Second, func() { _ = s.Shutdown(t.Context()) }) // it has no error

			var sent atomic.Int64
			go func() {
				for command := "CLIENT SETINFO LIB-NAME " + library; ; command = "INCR n" {
					if _, err := io.WriteString(near, command+"\r\n"); err != nil {
						return
					}
					sent.Add(1)
					time.Sleep(33 * time.Millisecond)
				}
			}()

			replies, _ := io.ReadAll(near) // it ends with the connection
			time.Sleep(time.Minute)        // for the goroutines to end
			if answered := strings.Count(string(replies), "\n"); answered != int(sent.Load()) {
				t.Errorf("%s: %d of %d commands were answered", library, answered, sent.Load())
			}
		})
	}
}
