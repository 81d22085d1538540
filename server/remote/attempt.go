package remote

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

const (
	// checkInterval is how often an attempt without a response checks its replica. A request about a session gets this long at first.
	checkInterval = time.Second
	// checkTimeMax bounds how long that and a check may take, however long the request has waited.
	checkTimeMax = 4 * time.Second
	// silenceMax ends the first attempt even at a healthy replica, because its connection may have gone silent. A body adds the
	// time that it takes at uploadBytesPerSecond. Only a read is exempt, and only while its replica proves that it serves.
	silenceMax           = 10 * time.Second
	uploadBytesPerSecond = 64 << 10
	// bufferedBytesMax is how much of the response to a write is read before the caller gets it. A loss within that is retried.
	bufferedBytesMax = 1 << 20
	// retryTimeMax ends the failures of a request without a deadline, which a wrong certificate would otherwise make endless.
	retryTimeMax = 30 * time.Second
)

type requestKind uint8

const (
	aboutSession requestKind = iota // a request to serverkit.Sessions
	healthCheck                     // one that asks whether the replica still serves; see watch
	programRead
	programWrite
)

// A request is what each attempt sends. Package failover decides when and where, and may overlap the attempts.
type request struct {
	kind            requestKind
	original        *http.Request
	body            []byte
	session, serial uint64 // zero: none

	began    time.Time
	waited   atomic.Int64 // the time from began until the request has last waited at a replica without a failure
	notFound sync.Map     // the addresses that have answered with a 404 without an outcome; see isFinal
}

// send repeats a request until it has a final response, which the caller must close.
func (t *Transport) send(r *request) (failover.Answer, error) {
	r.began = time.Now()
	timeout := checkInterval
	if r.kind == programWrite {
		timeout = r.silenceMax()
	}
	answer, err := t.cluster.Repeat(r.original.Context(), timeout, func(ctx context.Context, at string) (failover.Answer, error) {
		a, err := t.attempt(ctx, at, r)
		_, bounded := ctx.Deadline()
		if err != nil && !bounded && time.Since(r.began) > time.Duration(r.waited.Load())+retryTimeMax {
			return a, &failover.Error{Message: fmt.Sprintf("remote: no answer within %v; %s: %v", retryTimeMax, at, err)} // not retried
		} else if err != nil {
			return a, fmt.Errorf("%s: %w", at, err)
		}
		return a, nil
	})
	if err == nil && r.blamesAddress(answer.Response) {
		t.cluster.Leave(answer.Response.Request.URL.Host)
	}
	return answer, err
}

// blamesAddress reports whether a final response may be due to its address alone, as with a stale token or a broken proxy. The other
// errors of the program are not.
func (r *request) blamesAddress(response *http.Response) bool {
	switch {
	case r.kind == aboutSession:
		return response.Header.Get(kvapi.SessionHeader) == "" && outcomeOf(response) != kvapi.OutcomeEnded
	case outcomeOf(response) == "":
		return r.kind == programWrite || response.StatusCode >= http.StatusBadRequest
	}
	return response.StatusCode == http.StatusUnauthorized
}

// silenceMax is how long an attempt that begins now may remain without a response. It grows, so that a slow replica or handler gets
// its time in the end.
func (r *request) silenceMax() time.Duration {
	age := time.Since(r.began)
	if r.kind == aboutSession || r.kind == healthCheck {
		return min(max(checkInterval, age/2), checkTimeMax)
	}
	return max(silenceMax, 2*age) + time.Duration(len(r.body))*time.Second/uploadBytesPerSecond
}

// attempt sends a request to one address, and gives up if that replica hangs. ctx ends only the wait, and not the response.
func (t *Transport) attempt(ctx context.Context, at string, r *request) (failover.Answer, error) {
	lasting, release := context.WithCancel(r.original.Context())
	var ended atomic.Bool // the wait has, with or without a response
	giveUp := func() {
		if !ended.Swap(true) {
			release()
		}
	}
	if ctx.Done() != r.original.Context().Done() {
		defer context.AfterFunc(ctx, giveUp)()
	}
	timeout := r.silenceMax()
	defer time.AfterFunc(checkInterval, func() {
		t.watch(lasting, &ended, timeout-checkInterval, at, r)
		giveUp()
	}).Stop()

	response, sent, err := t.exchange(lasting, timeout, at, r)
	if ended.Swap(true) { // release is called, which also closes a response
		err = cmp.Or(ctx.Err(), context.DeadlineExceeded)
		if sent && ctx.Err() == nil {
			t.cluster.Close() // the idle connections may have gone silent too, and each would cost another attempt
		}
	}
	if err != nil {
		release()
		return failover.Answer{Uncertain: sent}, err
	}

	// The response of an overlapping attempt may be dropped. That happens only with a deadline, which releases it.
	if response.StatusCode != http.StatusSwitchingProtocols { // the body of a WebSocket must stay writable
		response.Body = releasingBody{response.Body, response.Body, release}
	}
	return failover.Answer{Response: response}, nil
}

// watch returns when an attempt is no longer worth waiting for. Only a check tells a slow handler or a long poll from a replica that
// hangs or is cut off.
func (t *Transport) watch(ctx context.Context, ended *atomic.Bool, left time.Duration, at string, r *request) {
	if r.kind == aboutSession || r.kind == healthCheck {
		ctxtime.Sleep(ctx, left)
		return
	}
	for end := time.Now().Add(left); !ended.Load(); ctxtime.Sleep(ctx, checkInterval) {
		a, err := t.attempt(ctx, at, &request{kind: healthCheck, original: toSessions(r.original, http.MethodGet), began: r.began})
		if err != nil {
			return
		}
		_ = a.Response.Body.Close()

		serves := a.Response.Header.Get(kvapi.SessionHeader) != "" // a proxy or the program's authentication may have answered instead
		stays, overdue := serves && r.kind == programRead, time.Now().After(end)
		if stays || overdue {
			r.waited.Store(int64(time.Since(r.began)))
		}
		if overdue && !stays {
			return
		}
	}
}

// exchange returns a response if it is final. sent is set unless the request has certainly not left.
func (t *Transport) exchange(ctx context.Context, timeout time.Duration, at string, r *request) (_ *http.Response, sent bool, _ error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	response, err := t.cluster.HTTP.Transport.RoundTrip(r.copyFor(ctx, timeout, at))
	if err != nil {
		return nil, connected.Load(), err
	}
	if !r.isFinal(response, at, t.cluster.Addresses()) {
		return nil, true, errorOf(response)
	}

	// Only a final response chooses the cluster. Any other may be from the last survivor of one that a restore has replaced.
	err = t.cluster.CheckCluster(response)
	if err != nil {
		_ = response.Body.Close()
		return nil, true, err
	}

	if outcomeOf(response) == kvapi.OutcomeApplied {
		var head []byte
		head, err = io.ReadAll(io.LimitReader(response.Body, bufferedBytesMax))
		response.Body = releasingBody{io.MultiReader(bytes.NewReader(head), response.Body), response.Body, func() {}}
	}
	return response, true, err
}

// isFinal reports whether a response ends the attempts. One without an outcome has not passed serverkit.Once, and may come from a
// proxy that has lost its replica. Some of those answer 404, which therefore counts only when every address has sent it.
func (r *request) isFinal(response *http.Response, at string, addresses []string) bool {
	switch outcome := outcomeOf(response); {
	case outcome != "" || r.kind == healthCheck:
		return outcome != kvapi.OutcomeRetry
	case response.StatusCode == http.StatusNotFound:
		r.notFound.Store(at, true)
		return !slices.ContainsFunc(addresses, func(address string) bool {
			_, sent := r.notFound.Load(address)
			return !sent
		})
	}
	return response.StatusCode < http.StatusInternalServerError
}

// copyFor returns the request of one attempt.
func (r *request) copyFor(ctx context.Context, timeout time.Duration, at string) *http.Request {
	q := r.original.WithContext(ctx)
	q.Header = maps.Clone(q.Header)
	q.URL = new(*q.URL)
	q.URL.Host = at
	if q.Host == r.original.URL.Host {
		q.Host = at
	}
	q.Body = nil
	q.GetBody = nil
	q.ContentLength = int64(len(r.body))
	if len(r.body) > 0 {
		q.Body = io.NopCloser(bytes.NewReader(r.body))
	}

	if r.session != 0 {
		q.Header.Set(kvapi.SessionHeader, strconv.FormatUint(r.session, 10))
		q.Header.Set(kvapi.SerialHeader, strconv.FormatUint(r.serial, 10))
	}
	if r.kind == aboutSession || r.kind == healthCheck { // the replica is to time out first, and say why
		q.Header.Set(kvapi.TimeoutHeader, strconv.FormatInt(timeout.Milliseconds()*9/10, 10))
	}
	return q
}

// ownHeader matches the headers that concern only the request that has them. Any other may hold credentials.
var ownHeader = regexp.MustCompile(`^(Content-(Digest|Encoding|Length|Md5|Range)|If-.*|Connection|Expect|Idempotency-Key|Range|Upgrade)$`)

// toSessions returns a request to serverkit.Sessions with the credentials of q.
func toSessions(q *http.Request, method string) *http.Request {
	q = q.Clone(q.Context())
	q.Method = method
	q.URL = &url.URL{Scheme: q.URL.Scheme, Host: q.URL.Host, Path: kvapi.SessionsPath}
	maps.DeleteFunc(q.Header, func(name string, _ []string) bool { return ownHeader.MatchString(name) })
	return q
}

// releasingBody is the body of a response, whose Close also releases the context of its exchange.
type releasingBody struct {
	io.Reader
	body    io.Closer
	release func()
}

func (b releasingBody) Close() error {
	defer b.release()
	return b.body.Close()
}

func outcomeOf(r *http.Response) string { return r.Header.Get(kvapi.OutcomeHeader) }

// errorOf describes a response that the caller does not get, and closes it.
func errorOf(r *http.Response) error {
	defer r.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(r.Body, 512)) // if this fails, the status still describes the error
	return fmt.Errorf("status %d: %#q", r.StatusCode, bytes.TrimSpace(text))
}
