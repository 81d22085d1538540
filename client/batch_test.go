package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// proxy is an ordinary reverse proxy in front of one replica.
type proxy struct {
	address           string
	requests, batches atomic.Int64
	// rolledBack makes the replica look like a build without batches.
	rolledBack atomic.Bool
}

func (c *cluster) proxy(replica int) *proxy {
	p := &proxy{address: fmt.Sprintf("10.0.1.%d:80", replica+1)}
	host := c.network.NewHost(clientSite, "proxy")
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.addresses[replica]})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	forward.Transport = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return dialFrom(ctx, host, address)
	}}
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		p.requests.Add(1)
		if q.URL.Path == "/v1/batch" {
			p.batches.Add(1)
			if p.rolledBack.Load() {
				q.URL.Path = "/v1/nothing"
			}
		}
		forward.ServeHTTP(w, q)
	})}
	listener := host.Listen(p.address)
	go func() { _ = web.Serve(listener) }()
	c.t.Cleanup(func() {
		host.Kill(false)
		_ = web.Close()
	})
	return p
}

const callers = 64

func concurrently(call func(caller int)) {
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() { call(caller) })
	}
	all.Wait()
}

func TestConcurrentCallsShareExchanges(t *testing.T) {
	tokens := func() []string { return []string{"new"} }
	inCluster(t, kvserver.Options{OfferBatches: true, Tokens: tokens}, func(t *testing.T, c *cluster) {
		p := c.proxy((c.leader() + 1) % 3)
		cl, _ := c.client(client.Config{Addresses: []string{p.address}, Tokens: tokens})
		const rounds = 10
		concurrently(func(caller int) {
			ctx, key := t.Context(), fmt.Sprint("key", caller)
			for round := range rounds {
				value := fmt.Append(nil, caller, round)
				written, err := cl.DoFor(ctx, &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: value}, time.Hour)
				if err != nil || written.Repeatedly || written.Index == 0 {
					t.Errorf("put: %+v, error %v", written, err)
				}
				read, err := cl.Do(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(key)})
				if err != nil || !bytes.Equal(read.Value, value) || read.Index < written.Index || read.Lives < 59*time.Minute {
					t.Errorf("get: %+v, error %v", read, err)
				}
				_, err = cl.PutIf(ctx, key, nil, 0)
				if failed, _ := errors.AsType[*client.StatusError](err); failed == nil || !bytes.Equal(failed.Value, value) {
					t.Errorf("a conflict: error %v", err)
				}
				_, err = cl.Read(ctx, &kv.Command{Op: kv.OpGet}, client.ReadOptions{Consistency: "eventual"})
				if refused, _ := errors.AsType[*client.Error](err); refused == nil || refused.Code != "bad_request" {
					t.Errorf("a wrong parameter: error %v", err)
				}
			}
		})
		if calls := int64(4 * rounds * callers); p.requests.Load() > calls/2 {
			t.Errorf("%d calls have taken %d exchanges", calls, p.requests.Load())
		}
	})
}

// Middleware on /v1/command sees every command, unless its program has asked for batches.
func TestBatchesNeedAnOffer(t *testing.T) {
	inCluster(t, kvserver.Options{}, func(t *testing.T, c *cluster) {
		p := c.proxy(c.leader())
		cl, _ := c.client(client.Config{Addresses: []string{p.address}})
		concurrently(func(caller int) {
			key := fmt.Sprint("key", caller)
			for range 5 {
				_, putErr := cl.Put(t.Context(), key, nil)
				_, _, getErr := cl.Get(t.Context(), key)
				if err := errors.Join(putErr, getErr); err != nil {
					t.Error(err)
				}
			}
		})
		if n := p.batches.Load(); n != 0 {
			t.Errorf("the client has sent %d batches", n)
		}
	})
}

func TestConcurrentReadsOfLargeValues(t *testing.T) {
	inCluster(t, kvserver.Options{OfferBatches: true}, func(t *testing.T, c *cluster) {
		large := bytes.Repeat([]byte("x"), 100<<10)
		if _, err := c.operator.Put(t.Context(), "large", large); err != nil {
			t.Fatal(err)
		}
		concurrently(func(int) {
			for range 2 {
				if got, _, err := c.operator.Get(t.Context(), "large"); err != nil || !bytes.Equal(got, large) {
					t.Errorf("%d bytes, error %v", len(got), err)
				}
			}
		})
	})
}

func TestSharedCallsAreAppliedOnce(t *testing.T) {
	for name, fault := range map[string]func(c *cluster, p *proxy, leader int){
		"a crash":    func(c *cluster, _ *proxy, leader int) { c.stops[leader]() },
		"a hang":     func(c *cluster, _ *proxy, leader int) { c.hang(leader) },
		"a rollback": func(_ *cluster, p *proxy, _ int) { p.rolledBack.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, kvserver.Options{OfferBatches: true}, func(t *testing.T, c *cluster) {
				leader := c.leader()
				p := c.proxy(leader)
				cl, _ := c.client(client.Config{Addresses: []string{p.address, c.addresses[(leader+1)%3]}})
				rounds := testsize.Reduce[int64](4, 10)
				var sums sync.Map
				concurrently(func(int) {
					for range rounds {
						sum, err := cl.Increment(t.Context(), "count", 1)
						if _, twice := sums.LoadOrStore(sum, true); err != nil || twice || sum > rounds*callers {
							t.Errorf("sum %d, error %v", sum, err)
						}
						if sum == rounds*callers/2 {
							fault(c, p, leader)
						}
					}
				})
				if p.batches.Load() == 0 {
					t.Error("there was no batch")
				}
			})
		})
	}
}

func TestSharedCallsNeedTheToken(t *testing.T) {
	var token atomic.Pointer[string]
	token.Store(new("old"))
	inCluster(t, kvserver.Options{OfferBatches: true, Tokens: func() []string { return []string{*token.Load()} }}, func(t *testing.T, c *cluster) {
		stale, _ := c.client(client.Config{Token: "old"})
		rotating, _ := c.client(client.Config{Tokens: func() []string { return []string{"old", "new"} }})
		increment := func(cl *client.Client) error {
			_, err := cl.Increment(t.Context(), "count", 1)
			return err
		}
		concurrently(func(int) {
			if err := errors.Join(increment(stale), increment(rotating)); err != nil {
				t.Error(err)
			}
		})

		token.Store(new("new"))
		concurrently(func(int) {
			err := increment(stale)
			if refused, _ := errors.AsType[*client.Error](err); refused == nil || refused.Code != "unauthorized" || errors.Is(err, client.ErrUnknown) {
				t.Errorf("error %v", err)
			}
			if err := increment(rotating); err != nil {
				t.Error(err)
			}
		})
		if got, _, err := rotating.Get(t.Context(), "count"); string(got) != fmt.Sprint(3*callers) {
			t.Errorf("count %s, error %v", got, err)
		}
	})
}
