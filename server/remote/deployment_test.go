package remote_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/remote"
	"github.com/seaworthy-raft/seaworthy/server/serverkit"
)

// These tests put the transport behind proxies and middleware, and in front of slow handlers.

func TestAnAddressWithoutAReplicaIsLeft(t *testing.T) {
	_, _, h := single(t)
	for i, status := range []int{404, 500, 503, 521} {
		broken := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		newCaller(t, broken, h).want(t, "POST", "/tally", "a", 200, fmt.Sprint(i+1, " a"))
		newCaller(t, broken, h).want(t, "GET", "/tally", "", 200, fmt.Sprint(i+1))
	}
	newCaller(t, http.NotFoundHandler(), http.NotFoundHandler()).want(t, "GET", "/", "", 404, "404 page not found\n")
}

// replaceable serves h until its other handler is set.
func replaceable(h http.Handler) (http.Handler, *atomic.Pointer[http.HandlerFunc]) {
	var other atomic.Pointer[http.HandlerFunc]
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if f := other.Load(); f != nil {
			f.ServeHTTP(w, q)
			return
		}
		h.ServeHTTP(w, q)
	}), &other
}

func TestAnAddressThatRefusesEverythingIsLeft(t *testing.T) {
	for _, status := range []int{200, 400, 401, 403, 408, 421, 429} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			s, _, h := single(t)
			refuse := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
			first, other := replaceable(h)
			c := newCaller(t, first, h)
			c.want(t, "POST", "/tally", "a", 200, "1 a")
			other.Store(&refuse)
			_, _, _ = c.ask(patience(t), "POST", "/tally", "b") // the caller gets that refusal once
			c.want(t, "POST", "/tally", "c", 200, "2 c")

			c = newCaller(t, serverkit.Once(s, refuse), h)
			_, _, _ = c.ask(patience(t), "POST", "/tally", "d")
			c.want(t, "POST", "/tally", "e", 200, "3 e")
		})
	}
}

func TestARefusingAddressIsLeftForOneThatHasJustFailed(t *testing.T) {
	_, _, h := single(t)
	first, other := replaceable(h)
	other.Store(new(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })))
	c := newCaller(t, first, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	c.want(t, "GET", "/tally", "", 403, "")
	other.Store(nil)
	c.want(t, "GET", "/tally", "", 200, "0")
}

func TestRefusalsDoNotLeadBackToAHungReplica(t *testing.T) {
	_, _, h := single(t)
	guarded := http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/private" {
			http.Error(w, "no", http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, q)
	})
	var visits atomic.Int64
	hung := http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/tally" {
			visits.Add(1)
		}
		<-q.Context().Done()
	})

	c := newCaller(t, hung, guarded, guarded)
	for range 4 {
		c.want(t, "GET", "/tally", "", 200, "0")
		c.want(t, "GET", "/private", "", 403, "no\n")
	}
	if visits.Load() != 1 {
		t.Errorf("the hung replica has got %d reads", visits.Load())
	}
}

func TestTheProgramsOwnErrorKeepsTheAddress(t *testing.T) {
	_, _, h := single(t)
	c := newCaller(t, h, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the first address is left") }))
	c.want(t, "GET", "/missing", "", 404, "404 page not found\n")
	c.want(t, "POST", "/tally", "bad", 503, "1 bad")
	c.want(t, "GET", "/tally", "", 200, "1")
}

func TestAnAddressOfAnotherClusterIsPassedOver(t *testing.T) {
	_, _, h := single(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	foreign, err := server.Start(server.Config{ID: 1, Cluster: 2, Dir: t.TempDir(), Machine: &tally{}, Sessions: true,
		Listener: l, Founding: []core.Member{{ID: 1, Address: l.Addr().String()}}, Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer foreign.Close()

	for i, method := range []string{"GET", "POST"} {
		first, other := replaceable(h)
		c := newCaller(t, first, h)
		c.want(t, "POST", "/tally", "a", 200, fmt.Sprint(i+1, " a"))
		other.Store(new(http.HandlerFunc(serverkit.Once(foreign, routes(foreign)).ServeHTTP)))
		c.want(t, method, "/tally", "b", 200, []string{"1", "3 b"}[i])
	}
	if n, err := foreign.View(patience(t), (*tally).count); n != 0 || err != nil {
		t.Errorf("the other cluster has applied %d writes (%v)", n, err)
	}
}

func TestAClusterThatServesNothingDoesNotKeepANewClient(t *testing.T) {
	_, _, h := single(t)
	survivor := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Seaworthy-Cluster", "replaced")
		w.Header().Set("Seaworthy-Outcome", "retry")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	newCaller(t, survivor, h).want(t, "POST", "/tally", "a", 200, "1 a")
}

func TestAReplicaFromBeforeARescueIsPassedOver(t *testing.T) {
	inEpoch := func(epoch string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Seaworthy-History", "00000000000000ab-"+epoch)
			io.WriteString(w, epoch)
		}
	}
	first, other := replaceable(inEpoch("0"))
	c := newCaller(t, first, inEpoch("1"))
	c.want(t, "GET", "/", "", 200, "0")
	other.Store(new(inEpoch("1")))
	c.want(t, "GET", "/", "", 200, "1")
	other.Store(nil)
	c.want(t, "GET", "/", "", 200, "1")
}

func TestARelativeRedirectStaysAtItsReplica(t *testing.T) {
	s, _, _ := single(t)
	var calls atomic.Int64
	broken := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.WriteHeader(http.StatusBadGateway)
	})
	mux := routes(s)
	mux.Handle("GET /old", http.RedirectHandler("/tally", http.StatusSeeOther))
	newCaller(t, broken, serverkit.Once(s, mux)).want(t, "GET", "/old", "", 200, "0")
	if calls.Load() != 1 {
		t.Errorf("the broken address is asked %d times", calls.Load())
	}
}

func TestAGatewayCannotGiveAWriteASecondSession(t *testing.T) {
	_, _, h := single(t)
	c := newCaller(t, h)
	q, err := http.NewRequest("POST", c.url+"/tally", nil)
	check(t, err)
	q.Header.Set("Seaworthy-Session", "1")
	if _, err := c.Do(q); !errors.Is(err, remote.ErrNoEffect) || !strings.Contains(err.Error(), "plain transport") {
		t.Errorf("the write gets %v", err)
	}
}

func TestAProxysErrorIsNotTheHandlersAnswer(t *testing.T) {
	_, _, h := single(t)
	newCaller(t, onWrites(h, func(w http.ResponseWriter, q *http.Request, body []byte, n int64) {
		if n == 1 {
			serveCopy(q.Context(), h, q, body)
			w.WriteHeader(520)
			return
		}
		h.ServeHTTP(w, q)
	})).want(t, "POST", "/tally", "a", 200, "1 a")

	var calls atomic.Int64
	newCaller(t, http.NotFoundHandler(), http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if calls.Add(1) <= 3 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		h.ServeHTTP(w, q)
	})).want(t, "GET", "/tally", "", 200, "1")
}

func TestAProxyThatDropsTheHeadersIsNoticed(t *testing.T) {
	_, _, h := single(t)
	c := newCaller(t, http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		q.Header.Del("Seaworthy-Session")
		q.Header.Del("Seaworthy-Serial")
		h.ServeHTTP(w, q)
	}))
	if _, _, err := c.ask(patience(t), "POST", "/tally", "a"); !errors.Is(err, remote.ErrNoEffect) || !strings.Contains(err.Error(), "proxies") {
		t.Errorf("a write gets %v", err)
	}
	c.want(t, "GET", "/tally", "", 200, "0")
}

func TestRedirects(t *testing.T) {
	_, mux, h := single(t)
	mux.HandleFunc("POST /upload", func(w http.ResponseWriter, q *http.Request) {
		_, _ = serverkit.Submit(q.Context(), nil)
		http.Redirect(w, q, "http://elsewhere.invalid/", http.StatusTemporaryRedirect)
	})
	leader := httptest.NewServer(h)
	defer leader.Close()
	follower := httptest.NewServer(http.RedirectHandler(leader.URL+"/tally", http.StatusTemporaryRedirect))
	defer follower.Close()
	transport, err := remote.New(remote.Config{Addresses: []string{follower.Listener.Addr().String(), leader.Listener.Addr().String()}})
	check(t, err)

	c := caller{&http.Client{Transport: transport}, follower.URL}
	if status, _, err := c.send(patience(t), "GET", "/tally", nil); status != http.StatusOK {
		t.Errorf("a redirect to another of the addresses ends with %d, %v", status, err)
	}
	if _, _, err := c.send(patience(t), "POST", "/upload", nil); err == nil || errors.Is(err, remote.ErrNoEffect) {
		t.Errorf("an applied write whose redirect is refused gets %v", err)
	}
}

func TestMiddlewareSeesTheContentTypeAndMayLimitTheRate(t *testing.T) {
	_, _, h := single(t)
	c := newCaller(t, http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.Header.Get("Content-Type") != "text/plain" {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		h.ServeHTTP(w, q)
	}))
	c.want(t, "POST", "/tally", "a", 429, "")
	r, err := c.Post(c.url+"/tally", "text/plain", nil)
	check(t, err)
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		t.Error(r.Status)
	}
}

func TestAConfigurationThatOffersHTTP2(t *testing.T) {
	_, _, h := single(t)
	web := httptest.NewUnstartedServer(h)
	web.EnableHTTP2 = true
	web.StartTLS()
	defer web.Close()
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2", "http/1.1"}}
	config.RootCAs.AddCert(web.Certificate())
	transport, err := remote.New(remote.Config{Addresses: []string{web.Listener.Addr().String()}, TLS: config})
	check(t, err)
	caller{&http.Client{Transport: transport}, web.URL}.want(t, "POST", "/tally", "a", 200, "1 a")
}

func TestOnceReadsNoBodyThatTheProgramRefuses(t *testing.T) {
	_, _, h := single(t)
	body := strings.NewReader("data")
	q := httptest.NewRequest("POST", "/unknown", body)
	q.Header.Set("Seaworthy-Session", "1")
	h.ServeHTTP(httptest.NewRecorder(), q)
	if body.Len() == 0 {
		t.Error("the body has been read")
	}
}

func TestSubmitRefusesABodyThatIsCutShort(t *testing.T) {
	s, _, h := single(t)
	session, err := s.OpenSession(patience(t))
	check(t, err)
	cut, end := io.Pipe()
	check(t, end.CloseWithError(io.ErrUnexpectedEOF))
	q := httptest.NewRequest("POST", "/tally", cut) // that handler ignores the error
	q.Header.Set("Seaworthy-Session", fmt.Sprint(session))
	q.Header.Set("Seaworthy-Serial", "1")
	h.ServeHTTP(httptest.NewRecorder(), q)
	newCaller(t, h).want(t, "GET", "/tally", "", 200, "0")
}

// onFakeClock gives f a client of the replicas a:1 and b:1. sessions answers the requests about sessions, and h the others.
func onFakeClock(t *testing.T, sessions, h http.HandlerFunc, f func(*testing.T, caller)) {
	synctest.Test(t, func(t *testing.T) {
		transport, err := remote.New(remote.Config{Addresses: []string{"a:1", "b:1"}, Dial: dialHandler(t, func(w http.ResponseWriter, q *http.Request) {
			if q.URL.Path == serverkit.SessionsPath {
				sessions(w, q)
				return
			}
			w.Header().Set("Seaworthy-Outcome", "none")
			h(w, q)
		})})
		check(t, err)
		defer transport.CloseIdleConnections()
		f(t, caller{&http.Client{Transport: transport}, "http://a:1"})
	})
}

func healthy(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Seaworthy-Session", "1") }

func TestASlowHandlerTakesNoLongerThanWithAPlainClient(t *testing.T) {
	for _, c := range []struct {
		work, deadline time.Duration
		status         int
	}{
		{450 * time.Millisecond, time.Second, 200},
		{1200 * time.Millisecond, 10 * time.Second, 400},
		{2500 * time.Millisecond, 5 * time.Second, 200},
		{9 * time.Second, time.Minute, 400},
	} {
		onFakeClock(t, healthy, func(w http.ResponseWriter, q *http.Request) {
			ctxtime.Sleep(q.Context(), c.work)
			w.WriteHeader(c.status)
		}, func(t *testing.T, client caller) {
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			began := time.Now()
			status, _, err := client.send(ctx, "POST", "/", nil)
			if took := time.Since(began); status != c.status || took != c.work {
				t.Errorf("%+v: %d, %v after %v", c, status, err, took)
			}
		})
	}
}

func TestAPublicReadLeavesAReplicaThatCannotBeChecked(t *testing.T) {
	guarded := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }
	onFakeClock(t, guarded, func(_ http.ResponseWriter, q *http.Request) {
		if q.Host == "a:1" {
			<-q.Context().Done()
		}
	}, func(t *testing.T, c caller) {
		began := time.Now()
		c.want(t, "GET", "/", "", 200, "")
		if took := time.Since(began); took > 12*time.Second {
			t.Errorf("the read takes %v", took)
		}
	})
}

func TestALongPollFailsOverAfterAnyTime(t *testing.T) {
	onFakeClock(t, healthy, func(w http.ResponseWriter, q *http.Request) {
		if q.Host == "a:1" {
			time.Sleep(time.Hour)
			serverkit.WriteError(w, server.ErrClosed)
		}
	}, func(t *testing.T, c caller) {
		if status, _, err := c.send(t.Context(), "GET", "/", nil); status != http.StatusOK {
			t.Errorf("%d, %v", status, err)
		}
	})
}

func TestASessionWithoutAnAppliedWriteIsReplacedAfterAnIdleHour(t *testing.T) {
	var opened atomic.Int64
	onFakeClock(t, func(w http.ResponseWriter, q *http.Request) {
		if q.Method == http.MethodPost {
			opened.Add(1)
		}
		w.Header().Set("Seaworthy-Session", fmt.Sprint(opened.Load()))
	}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) }, func(t *testing.T, c caller) {
		c.want(t, "POST", "/", "", 400, "")
		time.Sleep(time.Hour)
		c.want(t, "POST", "/", "", 400, "")
		if opened.Load() != 2 {
			t.Errorf("%d sessions were opened, want 2", opened.Load())
		}
	})
}

func TestALongPollSoonLeavesAReplicaThatHangsLate(t *testing.T) {
	var hangs time.Time
	onFakeClock(t, func(w http.ResponseWriter, q *http.Request) {
		if time.Now().After(hangs) {
			<-q.Context().Done()
		}
		healthy(w, q)
	}, func(_ http.ResponseWriter, q *http.Request) {
		if q.Host == "a:1" {
			<-q.Context().Done()
		}
	}, func(t *testing.T, c caller) {
		hangs = time.Now().Add(time.Hour)
		if status, _, err := c.send(t.Context(), "GET", "/", nil); status != http.StatusOK || time.Since(hangs) > 5*time.Second {
			t.Errorf("%d, %v after %v", status, err, time.Since(hangs))
		}
	})
}

func TestSlowFailuresEndWithoutADeadline(t *testing.T) {
	onFakeClock(t, healthy, func(_ http.ResponseWriter, q *http.Request) {
		ctxtime.Sleep(q.Context(), 1500*time.Millisecond)
		panic(http.ErrAbortHandler)
	}, func(t *testing.T, c caller) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(time.Minute, cancel).Stop()
		if _, _, err := c.send(ctx, "POST", "/", nil); err == nil || ctx.Err() != nil {
			t.Errorf("the write ends with %v", err)
		}
	})
}

func TestASlowReadNeedsNoRouteOfSessions(t *testing.T) {
	onFakeClock(t, http.NotFound, func(_ http.ResponseWriter, q *http.Request) { ctxtime.Sleep(q.Context(), 5*time.Second) },
		func(t *testing.T, c caller) { c.want(t, "GET", "/", "", 200, "") })
}
