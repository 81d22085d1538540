package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func serve(t *testing.T, f http.HandlerFunc) string {
	s := httptest.NewServer(f)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestOnlyHarmlessRequestsAreRepeated(t *testing.T) {
	for _, c := range []struct {
		method, path string
		repeated     bool
	}{
		{"GET", "/v1/kv/k", true}, {"DELETE", "/v1/members/3", true},
		{"PUT", "/v1/kv/k", false}, {"DELETE", "/v1/kv/k", false}, {"DELETE", "/v1/scan?all", false}, {"POST", "/v1/txn", false},
	} {
		var seen atomic.Int32
		at := serve(t, func(http.ResponseWriter, *http.Request) {
			if seen.Add(1) == 1 {
				panic(http.ErrAbortHandler)
			}
		})
		_, err := dial(t, at).Call(t.Context(), c.method, c.path, nil)
		if (seen.Load() == 2) != c.repeated || errors.Is(err, ErrUnknown) == c.repeated {
			t.Errorf("%s %s was sent %d times: %v", c.method, c.path, seen.Load(), err)
		}
	}
}

func TestWritesAreNotMisreported(t *testing.T) {
	redirect := serve(t, func(w http.ResponseWriter, q *http.Request) {
		if q.Method != http.MethodGet {
			http.Redirect(w, q, "/login", http.StatusFound)
		}
	})
	if _, err := dial(t, redirect).Call(t.Context(), "PUT", "/v1/kv/k", nil); err == nil {
		t.Error("a write that was redirected to a page has succeeded")
	}
	garbled := replica(t, func(w http.ResponseWriter, c *kv.Command) {
		if c.Op == kv.OpRegister {
			reply(w, kv.Reply{Status: kv.StatusOK, Session: 7})
		}
	})
	if _, err := dial(t, garbled).Put(t.Context(), "k", nil); !errors.Is(err, ErrUnknown) {
		t.Errorf("a reply that cannot be decoded: %v", err)
	}
	own := replica(t, func(w http.ResponseWriter, c *kv.Command) {
		reply(w, kv.Reply{Status: kv.StatusOK, Session: c.Session})
	})
	if r, err := dial(t, own).Do(t.Context(), &kv.Command{Op: kv.OpPut, Session: 42, Serial: 1}); err != nil || r.Session != 42 {
		t.Errorf("the caller's session arrives as %d: %v", r.Session, err)
	}
}

func TestClientStaysWithItsCluster(t *testing.T) {
	var history atomic.Value
	var served atomic.Int32
	at := serve(t, func(w http.ResponseWriter, q *http.Request) {
		own := history.Load().(string)
		w.Header().Set(kvapi.ClusterHeader, "a")
		w.Header().Set(kvapi.HistoryHeader, own)
		if sent := q.Header.Get(kvapi.HistoryHeader); sent != "" && (sent[0] != own[0] || sent > own) {
			w.WriteHeader(http.StatusConflict)
			_, _ = io.WriteString(w, `{"code":"other_cluster","applied":"no"}`)
			return
		}
		served.Add(1)
	})
	c := dial(t, at)
	for _, step := range []struct {
		history string
		foreign bool
	}{{"1-0", false}, {"2-0", true}, {"1-5", false}, {"1-0", true}, {"1-5", false}} {
		history.Store(step.history)
		served.Store(0)
		_, err := c.Call(t.Context(), "PUT", "/v1/kv/k", nil)
		if errors.Is(err, ErrOtherCluster) != step.foreign || errors.Is(err, ErrUnknown) || (served.Load() == 0) != step.foreign {
			t.Errorf("history %s: served %d times, %v", step.history, served.Load(), err)
		}
	}
	history.Store("2-0")
	for _, err := range c.Watch(t.Context(), WatchOptions{From: 7}) {
		if !errors.Is(err, ErrOtherCluster) || !errors.Is(err, ErrCompacted) || strings.Contains(err.Error(), "too old") {
			t.Errorf("a watch ends with %v", err)
		}
	}
}

// The leader's address is used only if it was given, and not again soon after it has failed.
func TestUnreachableLeaderIsAvoided(t *testing.T) {
	const leader = "leader.invalid:1"
	door := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Leader", leader) })
	for tries, addresses := range [][]string{{door}, {door, leader}} {
		var astray atomic.Int32
		c, err := New(Config{Addresses: addresses, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == leader {
				astray.Add(1)
				return nil, errors.New("no route")
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}})
		for i := 0; i < 10 && err == nil; i++ {
			_, err = c.Call(t.Context(), "PUT", "/v1/kv/k", nil)
		}
		if err != nil || int(astray.Load()) != tries {
			t.Errorf("with %v the leader was tried %d times: %v", addresses, astray.Load(), err)
		}
	}
}
