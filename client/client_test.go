package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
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
		cl := dial(t, "replica.invalid:1")
		_ = cl.cluster.Once(ctx, func(context.Context) (uint64, error) { return 7, nil }, // leaves an idle session
			func(_, _ uint64) (failover.Outcome, error) { return failover.Outcome{}, nil })
		// A transport without a network delivers the response even though the context has ended. With a real one, the
		// cancellation would race with the response, and rightly make any outcome unknown if it won.
		cl.cluster.HTTP.Transport = roundTripper(func(q *http.Request) (*http.Response, error) {
			cancel()
			return &http.Response{StatusCode: c.status, Body: io.NopCloser(strings.NewReader(c.body)), Request: q}, nil
		})
		_, err := cl.Put(ctx, "ship", nil)
		if !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnknown) != c.unknown {
			t.Errorf("%d %s: %v", c.status, c.body, err)
		}
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(q *http.Request) (*http.Response, error) { return f(q) }

// PutIf writes only if the key has the given version, and otherwise reports the key's current state.
func TestPutIf(t *testing.T) {
	var mu sync.Mutex
	store, index := kv.New(kv.DefaultLimits()), uint64(0)
	c := dial(t, replica(t, func(w http.ResponseWriter, command *kv.Command) {
		mu.Lock()
		defer mu.Unlock()
		index++
		_, _ = w.Write(store.Apply(index, 0, kv.AppendCommand(nil, command), nil))
	}))
	for _, step := range []struct {
		ifVersion uint64
		value     string
		conflict  bool
		version   uint64 // of the key afterwards
		stored    string
	}{
		{1, "Maud", true, 0, ""},
		{0, "Fram", false, 1, "Fram"},
		{0, "Maud", true, 1, "Fram"},
		{1, "Gjoa", false, 2, "Gjoa"},
		{1, "Maud", true, 2, "Gjoa"},
	} {
		version, err := c.PutIf(t.Context(), "ship", []byte(step.value), step.ifVersion)
		if step.conflict {
			failed, _ := errors.AsType[*StatusError](err)
			if failed == nil || failed.Status != kv.StatusConflict || errors.Is(err, ErrUnknown) ||
				failed.Version != step.version || string(failed.Value) != step.stored {
				t.Errorf("%+v: error %#v", step, err)
			}
		} else if err != nil || version != step.version {
			t.Errorf("%+v: version %d, %v", step, version, err)
		}
		if value, version, _ := c.Get(t.Context(), "ship"); string(value) != step.stored || version != step.version {
			t.Errorf("%+v: the key has %q at version %d", step, value, version)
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
