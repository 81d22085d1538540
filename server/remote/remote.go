// Package remote gives an http.Client failover and exactly-once writes, for a program that serves its routes with serverkit.Once and
// serverkit.Sessions. It links neither package server nor Prometheus. docs/embedding.md is the guide.
package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// ErrNoEffect matches the error of a write that has not been applied, and never will be. After any other error, the outcome is
// unknown: the write may have been applied, or may still be, at most once. That includes the error of http.Client.Timeout, which
// hides that of the transport, so prefer a context with a deadline.
var ErrNoEffect = errors.New("remote: the write had no effect")

const (
	// freshTime is how long a session needs no check. It is less than a restore takes, or an eviction by new sessions. It decides
	// only between an additional read and a needless unknown outcome.
	freshTime = 20 * time.Millisecond
	// idleTimeMax is when a session is given up. An idle cluster expires it only with the next entry, after a check has passed.
	idleTimeMax = 10 * time.Minute
)

// Config describes a cluster.
type Config struct {
	// Addresses are the client addresses of the replicas, or of proxies in front of them, as HOST:PORT.
	Addresses []string
	// TLS, if not nil, selects HTTPS.
	TLS *tls.Config
	// Dial, if not nil, replaces net.Dialer.DialContext.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Transport is an http.RoundTripper that repeats each request at one replica after another, until it has an answer or its context is
// done. Without a deadline, it gives up after 30 seconds of failures; a read that has waited at a healthy replica begins those anew.
// It is safe for concurrent use.
//
// A Transport stays with the cluster that has served it first, and passes over an address that leads to another. A restore begins
// another cluster, so it takes a new Transport.
//
// A URL must have one of the addresses as its host. Others are refused, also in a redirect. A request's body may have 16 MiB.
// GET and HEAD are reads, which may wait and stream. All other methods are writes, which get a session: however often one is
// repeated, the command that its handler passes to serverkit.Submit is applied at most once.
//
// A write that has a session already, as in a gateway, is refused.
//
// The program's own responses are returned whatever their status, and are not repeated. The exception is a write that the program
// refuses without calling Submit, after an earlier attempt may have been applied. That ends with an error.
type Transport struct {
	cluster *failover.Client
	secure  bool
	worked  sync.Map // for each session, the time of its last applied write by the wall clock
}

// New returns a transport. It does not connect until the first request.
func New(c Config) (*Transport, error) {
	if slices.Contains(c.Addresses, "") {
		return nil, errors.New("remote: an address is empty: want HOST:PORT")
	}
	if c.TLS != nil {
		c.TLS = c.TLS.Clone()
		c.TLS.NextProtos = nil // another transport may have added HTTP/2
	}
	cluster, err := failover.New(failover.Config{Addresses: c.Addresses, TLS: c.TLS, Dial: c.Dial})
	if err != nil {
		return nil, err
	}
	return &Transport{cluster: cluster, secure: c.TLS != nil}, nil
}

// CloseIdleConnections closes the connections that no request uses. The transport remains usable.
func (t *Transport) CloseIdleConnections() { t.cluster.Close() }

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(q *http.Request) (*http.Response, error) {
	body, err := readBody(q)
	if !slices.Contains(t.cluster.Addresses(), q.URL.Host) || (q.URL.Scheme == "https") != t.secure {
		err = fmt.Errorf("remote: the URL must have one of the hosts %q, and use HTTPS exactly if Config.TLS is set", t.cluster.Addresses())
	}

	redirected := q.Response != nil
	if err == nil && redirected && namesHost(q.Response) {
		t.cluster.Prefer(q.URL.Host)
	}

	reads := q.Method == "" || q.Method == http.MethodGet || q.Method == http.MethodHead
	var a failover.Answer
	switch {
	case err != nil:
	case reads:
		a, err = t.send(&request{kind: programRead, original: q, body: body})
	case q.Header.Get(kvapi.SessionHeader) != "": // another session would apply each retry of that client anew
		err = errors.New("remote: the write has another client's session; pass it on with a plain transport")
	default:
		a.Response, err = t.write(q, body)
	}
	if err != nil && !reads && !redirected && !errors.Is(err, failover.ErrUnknown) { // a redirect may follow an applied write
		err = fmt.Errorf("%w: %w", ErrNoEffect, err)
	}
	return a.Response, err
}

// namesHost reports whether a redirect chooses a replica. A relative one leads to the host of the caller's URL, which may hang.
func namesHost(redirect *http.Response) bool {
	to, err := url.Parse(redirect.Header.Get("Location"))
	return err == nil && to.Host != ""
}

// readBody reads and closes the body of a request, so that each attempt can send it.
func readBody(q *http.Request) ([]byte, error) {
	if q.Body == nil {
		return nil, nil
	}
	if q.GetBody != nil {
		defer q.Body.Close()
	} else { // the body may be a pipe, and closing it ends the wait
		closeBody := sync.OnceFunc(func() { _ = q.Body.Close() })
		defer closeBody()
		defer context.AfterFunc(q.Context(), closeBody)()
	}

	body, err := io.ReadAll(http.MaxBytesReader(nil, q.Body, kvapi.BodyBytesMax))
	if err == nil && q.ContentLength > 0 && q.ContentLength != int64(len(body)) {
		err = fmt.Errorf("remote: the body has %d bytes, but ContentLength is %d", len(body), q.ContentLength)
	}
	return body, errors.Join(err, q.Context().Err())
}

// write sends a request in a session.
//
// A proxy may repeat a request by itself, so a refusal speaks for only one of an unknown number of copies. For example, the proxy
// sends a write to replica 1, which applies it. The response is lost, and the session is evicted. The proxy then asks replica 2, and
// returns its answer, that the session has ended. The client has made one attempt, but would apply the write twice if it now sent it
// in a new session. So once a write has left, only the reply to its command settles it. A session that has ended while it was idle,
// or a cluster without a leader, would then make the outcome unknown too. That is why the session is checked first.
func (t *Transport) write(q *http.Request, body []byte) (response *http.Response, _ error) {
	open := func(context.Context) (uint64, error) { return t.askAboutSession(q, http.MethodPost, 0) }
	err := t.cluster.Once(q.Context(), open, func(id, serial uint64) (failover.Outcome, error) {
		usable, err := t.checkSession(q, id)
		if err != nil {
			return failover.Outcome{}, err
		} else if !usable {
			t.worked.Delete(id)
			return failover.Outcome{Expired: true}, nil
		}

		a, err := t.send(&request{kind: programWrite, original: q, body: body, session: id, serial: serial})
		switch {
		case err != nil:
			return failover.Outcome{Uncertain: a.Uncertain}, err
		case outcomeOf(a.Response) == kvapi.OutcomeEnded:
			_ = a.Response.Body.Close()
			t.worked.Delete(id)
			return failover.Outcome{Uncertain: true, Expired: true}, nil
		case outcomeOf(a.Response) == kvapi.OutcomeApplied:
			t.worked.Store(id, time.Now().Round(0))
		case a.Repeated && a.Response.StatusCode >= http.StatusMultipleChoices:
			// The caller would take this for a refusal of the write, although an earlier attempt may have been applied.
			return failover.Outcome{Uncertain: true}, errorOf(a.Response)
		}
		response = a.Response
		return failover.Outcome{}, nil
	})
	if refused, ok := errors.AsType[programRefusal](err); ok {
		return refused.Response, nil
	}
	return response, err
}

// checkSession reports whether a write can be sent in a session.
func (t *Transport) checkSession(write *http.Request, id uint64) (usable bool, _ error) {
	at, _ := t.worked.Load(id)
	idle := time.Since(at.(time.Time))
	if idle.Abs() < freshTime {
		return true, nil
	} else if idle > idleTimeMax {
		return false, nil
	}
	confirmed, err := t.askAboutSession(write, http.MethodGet, id)
	return confirmed == id, err
}

// programRefusal is the program's refusal of a request about a session, as for its credentials. The caller expects it as a response.
type programRefusal struct{ *http.Response }

func (r programRefusal) Error() string { return r.Status }

// askAboutSession opens a session for a write, or checks one. It returns the ID, or zero if the session has ended.
func (t *Transport) askAboutSession(write *http.Request, method string, id uint64) (uint64, error) {
	a, err := t.send(&request{original: toSessions(write, method), session: id})
	if err != nil {
		return 0, err
	}
	switch a.Response.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		return 0, programRefusal{a.Response}
	}

	refusal := errorOf(a.Response)
	id, err = strconv.ParseUint(a.Response.Header.Get(kvapi.SessionHeader), 10, 64)
	switch {
	case method == http.MethodGet && outcomeOf(a.Response) == kvapi.OutcomeEnded:
		return 0, nil
	case err != nil || id == 0:
		return 0, fmt.Errorf("remote: no session; serve serverkit.Sessions at %s, set Config.Sessions, and let proxies pass the "+
			"headers Seaworthy-*: %w", kvapi.SessionsPath, refusal)
	case method == http.MethodPost: // the first write checks it, which shows that the header reaches the replica
		t.worked.Store(id, time.Now().Round(0).Add(-freshTime))
	}
	return id, nil
}
