package client_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// gateway starts a reverse proxy for one replica, with middleware around it, and returns its address.
func (c *cluster) gateway(replica int, serve func(w http.ResponseWriter, q *http.Request, next http.Handler)) string {
	address := fmt.Sprintf("10.0.2.%d:80", replica+1)
	host := c.network.NewHost(clientSite, "gateway")
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.addresses[replica]})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	forward.Transport = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return dialFrom(ctx, host, address)
	}}
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { serve(w, q, forward) })}
	listener := host.Listen(address)
	go func() { _ = web.Serve(listener) }()
	c.t.Cleanup(func() {
		host.Kill(false)
		_ = web.Close()
	})
	return address
}

// bufferAll sends a response only when it is complete.
func bufferAll(w http.ResponseWriter, q *http.Request, next http.Handler) {
	held := httptest.NewRecorder()
	next.ServeHTTP(held, q)
	maps.Copy(w.Header(), held.Header())
	w.WriteHeader(held.Code)
	_, _ = held.Body.WriteTo(w)
}

// Whatever becomes of the first streams, a watch from "now" delivers every change that follows its start.
func TestWatchKeepsItsStart(t *testing.T) {
	for name, addresses := range map[string]func(*cluster) []string{
		"a proxy buffers everything": func(c *cluster) []string { return []string{c.gateway(0, bufferAll)} },
		"a proxy loses the first streams": func(c *cluster) []string {
			var requests atomic.Int32
			return []string{c.gateway(0, func(w http.ResponseWriter, q *http.Request, next http.Handler) {
				ctx, cancel := context.WithTimeout(q.Context(), 2*time.Second)
				defer cancel()
				if requests.Add(1) <= 3 {
					bufferAll(w, q.WithContext(ctx), next)
				} else {
					next.ServeHTTP(w, q)
				}
			})}
		},
		"two of three addresses hang": func(c *cluster) []string {
			hang := func(_ http.ResponseWriter, q *http.Request, _ http.Handler) { <-q.Context().Done() }
			return []string{c.gateway(0, hang), c.gateway(1, hang), c.addresses[2]}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, kvserver.Options{}, func(t *testing.T, c *cluster) {
				cl, _ := c.client(client.Config{Addresses: addresses(c)})
				var want []string
				for i := range 20 {
					want = append(want, fmt.Sprint("k/", i))
				}

				concurrently(func(caller int) {
					const watches = 8 // each begins at a random address
					switch {
					case caller < watches:
						if got := watchKeys(t, cl, len(want)); !slices.Equal(got, want) {
							t.Errorf("the watch has delivered %q", got)
						}
					case caller == watches:
						for _, key := range want {
							time.Sleep(time.Second)
							if _, err := c.operator.Put(t.Context(), key, nil); err != nil {
								t.Error(err)
							}
						}
					}
				})
			})
		})
	}
}

// watchKeys returns the keys of the next n changes below k/, or of those that arrive within a minute.
func watchKeys(t *testing.T, cl *client.Client, n int) (keys []string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for change, err := range cl.Watch(ctx, client.WatchOptions{Prefix: "k/"}) {
		if err != nil {
			break
		}
		keys = append(keys, string(change.Key))
		if len(keys) == n {
			break
		}
	}
	return keys
}
