package connlimit

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
)

// queue is a listener that accepts the connections in a channel, and fails once that is empty.
type queue struct {
	net.Listener
	conns chan net.Conn
}

func (q queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	default:
		return nil, io.EOF
	}
}

func TestLimit(t *testing.T) {
	m, q := New(4, slog.New(slog.DiscardHandler)), queue{conns: make(chan net.Conn, 1)}
	web, other := m.Listen(q, 100, ""), m.Listen(q, 50, "")
	// dial returns the server's end, or nil if it is refused, and the client's end.
	dial := func(l net.Listener) (net.Conn, net.Conn) {
		client, server := net.Pipe()
		q.conns <- server
		accepted, _ := l.Accept()
		return accepted, client
	}
	want := func(l net.Listener, admitted bool, when string) (net.Conn, net.Conn) {
		t.Helper()
		server, client := dial(l)
		if (server != nil) != admitted {
			t.Fatalf("%s: admitted is %v", when, !admitted)
		}
		return server, client
	}
	first, _ := want(other, true, "first")
	want(other, true, "second")
	want(other, false, "beyond the listener's share")
	a, aClient := want(web, true, "third")
	b, _ := want(web, true, "fourth")
	want(web, false, "at the limit")

	m.ConnState(b, http.StateIdle)
	m.ConnState(a, http.StateIdle)
	m.ConnState(b, http.StateActive)
	want(web, true, "with an idle connection")
	if _, err := aClient.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the idle connection is not closed: %v", err)
	}
	_ = a.Close() // its slot was released already
	want(web, false, "with only active connections")
	_ = first.Close()
	want(other, true, "after a close")
}
