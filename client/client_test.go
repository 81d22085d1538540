package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// replica starts a fake replica that answers commands with f.
func replica(t *testing.T, f func(w http.ResponseWriter, c *kv.Command)) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		b, _ := io.ReadAll(q.Body)
		var c kv.Command
		if err := kv.DecodeCommand(b, &c); err != nil {
			t.Error(err)
		}
		f(w, &c)
	}))
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func dial(t *testing.T, addresses ...string) *Client {
	t.Helper()
	c, err := New(Config{Addresses: addresses})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func reply(w http.ResponseWriter, r kv.Reply) { _, _ = w.Write(kv.AppendReply(nil, &r)) }

// A write whose answer was lost is repeated with the same session and serial, so that it is applied once.
func TestRepeatedWrite(t *testing.T) {
	var seen []kv.Command
	at := replica(t, func(w http.ResponseWriter, c *kv.Command) {
		if c.Op == kv.OpRegister {
			reply(w, kv.Reply{Status: kv.StatusOK, Session: 7})
			return
		}
		seen = append(seen, *c)
		if len(seen) == 1 {
			w.WriteHeader(http.StatusBadGateway) // a proxy has lost the answer
			return
		}
		reply(w, kv.Reply{Status: kv.StatusOK, Number: 1})
	})
	n, err := dial(t, at).Increment(t.Context(), "n", 1)
	if err != nil || n != 1 || len(seen) != 2 || seen[0].Session != 7 || seen[0].Serial != seen[1].Serial {
		t.Errorf("%d, %v; the replica has seen %+v", n, err, seen)
	}
}

// If the context ends before an answer, the error says whether the write may have taken effect.
func TestUnknownOutcome(t *testing.T) {
	for _, c := range []struct {
		status  int
		body    string
		unknown bool
	}{
		{http.StatusBadGateway, "", true},
		{http.StatusServiceUnavailable, `{"code":"no_leader","applied":"no"}`, false},
		{http.StatusGatewayTimeout, `{"code":"unknown","applied":"unknown"}`, true},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		at := replica(t, func(w http.ResponseWriter, command *kv.Command) {
			if command.Op == kv.OpRegister {
				reply(w, kv.Reply{Status: kv.StatusOK, Session: 7})
				return
			}
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
			time.AfterFunc(5*time.Millisecond, cancel) // while the client waits before the next attempt
		})
		_, err := dial(t, at).Put(ctx, "ship", nil)
		cancel()
		if err == nil || errors.Is(err, ErrUnknown) != c.unknown {
			t.Errorf("%d %s: %v", c.status, c.body, err)
		}
	}
}

// A slow replica does not delay a hedged read.
func TestHedgedRead(t *testing.T) {
	var asked atomic.Int32
	stop := make(chan struct{})
	slow := replica(t, func(http.ResponseWriter, *kv.Command) {
		asked.Add(1)
		<-stop
	})
	defer close(stop)
	quick := replica(t, func(w http.ResponseWriter, c *kv.Command) { reply(w, kv.Reply{Status: kv.StatusOK, Value: c.Key}) })
	r, err := dial(t, slow, quick).Read(t.Context(), &kv.Command{Op: kv.OpGet, Key: []byte("ship")}, ReadOptions{Hedge: time.Millisecond})
	if err != nil || string(r.Value) != "ship" || asked.Load() > 1 { // zero if its request was still in flight
		t.Errorf("%q, %v; the slow one was asked %d times", r.Value, err, asked.Load())
	}
}
