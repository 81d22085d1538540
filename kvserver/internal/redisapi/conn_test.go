package redisapi

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// pipeToRedis connects a client to a server without a replica, for commands that need none.
func pipeToRedis(t *testing.T, token func() string) (*testkit.RedisClient, *Server) {
	var o store.Options
	if token != nil {
		o.Tokens = func() []string { return []string{token()} }
	}
	r := New(store.New(nil, o))
	ours, theirs := net.Pipe()
	r.connect(ours)
	return testkit.Dialed(t, theirs), r
}

// An idle connection stays open, and so does a steady stream of commands. A connection is closed if it stalls within a
// command, or does not authenticate in time.
func TestRedisPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := pipeToRedis(t, nil)
		time.Sleep(24 * time.Hour)
		if got := c.Do("PING"); got != "+PONG" {
			t.Error(got)
		}
		_, _ = io.WriteString(c.Conn, "PI")
		for range 100 {
			time.Sleep(ioTimeout / 2)
			_, _ = io.WriteString(c.Conn, "NG\r\nPI")
			if got := c.Reply(); got != "+PONG" {
				t.Fatal(got)
			}
		}
		begin := time.Now()
		if _, err := c.In.ReadByte(); err == nil || time.Since(begin) != ioTimeout {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		_ = r.Close()

		c, r = pipeToRedis(t, func() string { return "secret" })
		begin = time.Now()
		for time.Since(begin) < ioTimeout-time.Second {
			time.Sleep(time.Second)
			if got := c.Do("PING"); got != "-NOAUTH Authentication required." {
				t.Fatal(got)
			}
		}
		if _, err := c.In.ReadByte(); err == nil || time.Since(begin) != ioTimeout {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		_ = r.Close()
	})
}

// While the client does not read, further commands are executed, and the replies stay in order.
func TestRedisGoesOnWhileRepliesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := pipeToRedis(t, nil)
		const n = 1000
		for i := range n {
			if _, err := fmt.Fprintf(c.Conn, "ECHO %d\r\n", i); err != nil { // nothing is buffered in between
				t.Fatal(err)
			}
		}
		for i := range n {
			if got, want := c.Reply(), fmt.Sprint(i); got != fmt.Sprintf("$%d %s", len(want), want) {
				t.Fatalf("%q, want %q", got, want)
			}
		}
		synctest.Wait() // the budget of the last reply is released after the client has read it
		if used := r.budget.Used(); used != 0 {
			t.Errorf("%d bytes are left", used)
		}
		_ = r.Close()
	})
}

// A web page can send arbitrary bytes to a local port, but only after an HTTP request header.
func TestRedisAndBrowsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, head := range []string{"POST / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n"} {
			c, r := pipeToRedis(t, nil)
			go func() { _, _ = io.WriteString(c.Conn, head+"\r\nCLIENT SETNAME page\r\nCLIENT GETNAME\r\n") }()
			if got, err := io.ReadAll(c.In); err != nil || (len(got) > 0 && got[0] != '-') {
				t.Errorf("%q, %v", got, err)
			}
			_ = c.Conn.Close()
			_ = r.Close()
		}
	})
}

// Each limit that clients share is reached here, and the client that exceeds it gets an error.
func TestRedisHasRoomForSoMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, r := pipeToRedis(t, nil)
		for len(r.conns) < connsMax {
			ours, _ := net.Pipe()
			r.conns[&clientConn{conn: ours}] = true // they do nothing
		}
		ours, theirs := net.Pipe()
		r.connect(ours)
		if got := testkit.Dialed(t, theirs).Reply(); got != "-ERR max number of clients reached" {
			t.Error(got)
		}
		r.budget.Max = 100_000
		go func() {
			_, _ = fmt.Fprintf(first.Conn, "*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", 200_000, strings.Repeat("x", 200_000))
		}()
		if got := first.Reply(); got != "-"+errSkipped {
			t.Errorf("%.100q", got)
		}
		_ = first.Conn.Close()
		_ = r.Close()
		if used := r.budget.Used(); used != 0 {
			t.Errorf("%d bytes are left", used)
		}
	})
	var s cursors
	one := s.add([]byte("a"))
	for range cursorsMax - 1 {
		s.add(nil)
	}
	if next, ok := s.find(one); !ok || string(next) != "a" {
		t.Errorf("%q, %v", next, ok)
	}
	s.add(nil)
	if len(s.next) != cursorsMax {
		t.Errorf("%d cursors are kept", len(s.next))
	}
	if _, ok := s.find(one); ok {
		t.Error("the first cursor is still there")
	}
}
