package failover

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// batch is one exchange for several calls. Its lane's mutex guards it and them.
type batch struct {
	lane *lane
	// values is the first call's context, without its end. The dialer gets its values, as it gets those of a lone call.
	values  context.Context
	calls   []*sharedCall
	bytes   int    // an upper bound on the length of body
	body    []byte // nil until the exchange starts
	waiting int    // calls that have not ended
	linger  *time.Timer
	expiry  *time.Timer // for the earliest timeout of any call; nil until the exchange starts

	// cancel ends the exchange. It is nil until that has started.
	cancel context.CancelFunc
	// connected is set once the exchange has had a connection. Before that nothing was sent, and a call can be withdrawn
	// without effect.
	connected bool
	answered  bool // at least one call
	// response postpones the timeouts of all calls, because their answers may be waiting behind those of others.
	response activity
}

// sharedCall is one attempt in a batch.
type sharedCall struct {
	batch   *batch
	query   string
	command []byte // the caller's, so it must not be read once the call has ended
	offset  int    // in the batch's body

	silence  silence
	deadline time.Time // the caller's, or the end of the first silence if that is earlier

	done    chan struct{} // closed when ended is set
	ended   bool
	expired bool // the silence has ended it

	// alone means that the batch had no effect for this call, which must now make an exchange of its own.
	alone  bool
	answer Answer
	err    error
}

// newBatch returns an empty batch, which is flushed after lingerMax at the latest.
func newBatch(ctx context.Context, l *lane) *batch {
	b := &batch{lane: l, values: context.WithoutCancel(ctx), bytes: len(kvapi.BatchPrefix)}
	b.linger = time.AfterFunc(lingerMax, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.flush(b)
	})
	return b
}

// newSharedCall returns an attempt that times out after a silence of timeout.
func newSharedCall(ctx context.Context, timeout time.Duration, r *request) *sharedCall {
	call := &sharedCall{command: r.body, silence: silence{time.Now(), timeout}, done: make(chan struct{})}
	_, call.query, _ = strings.Cut(r.path, "?")
	call.deadline = earlierDeadline(ctx, call.silence.end(nil))
	return call
}

func (b *batch) add(call *sharedCall) {
	call.batch = b
	b.calls = append(b.calls, call)
	b.bytes += len(call.query) + len(call.command) + kvapi.CallOverheadMax
	b.waiting++
}

// end gives a call its outcome, unless it has one.
func (b *batch) end(call *sharedCall, a Answer, err error) {
	if call.ended {
		return
	}
	call.ended = true
	call.answer = a
	call.err = err
	b.waiting--
	close(call.done)
	if b.waiting == 0 && b.expiry != nil {
		b.expiry.Stop()
	}
}

// withdraw ends a call that no longer waits for its answer, unless it has just ended otherwise.
func (b *batch) withdraw(call *sharedCall, cause error) {
	l := b.lane
	if call.ended {
		return
	}
	b.end(call, Answer{Uncertain: b.connected}, l.client.transportError(l.at, cause))
	if b.waiting > 0 || b.cancel == nil {
		return
	}

	b.cancel()
	if !b.answered && cause == context.DeadlineExceeded {
		l.noteUnanswered()
	}
}

// expire withdraws the calls that have timed out, and runs again when the next one may have.
func (b *batch) expire() {
	now := time.Now()
	next := attemptTimeoutMax
	for _, call := range b.calls {
		if call.ended {
			continue
		}
		if left := call.silence.end(&b.response).Sub(now); left > 0 {
			next = min(next, left)
		} else {
			call.expired = true
			b.withdraw(call, context.DeadlineExceeded)
		}
	}

	if b.waiting > 0 {
		b.expiry = time.AfterFunc(next, func() {
			b.lane.mu.Lock()
			defer b.lane.mu.Unlock()
			b.expire()
		})
	}
}

// endAlone tells a call that has not ended to go alone.
func (b *batch) endAlone(call *sharedCall) {
	if !call.ended {
		call.alone = true
		b.end(call, Answer{}, nil)
	}
}

// sendAlone ends a batch that had no effect.
func (b *batch) sendAlone() {
	for _, call := range b.calls {
		b.endAlone(call)
	}
}

// encode builds the body from the calls that are still waiting. Their timeouts stay zero, which keeps them from being
// executed, until there is a connection.
func (b *batch) encode() {
	b.calls = slices.DeleteFunc(b.calls, func(call *sharedCall) bool { return call.ended })
	b.body = append(make([]byte, 0, b.bytes), kvapi.BatchPrefix...)
	for _, call := range b.calls {
		call.offset = len(b.body)
		b.body = kvapi.AppendCall(b.body, &kvapi.Call{Query: call.query, Command: call.command})
	}
}

// start begins the exchange, which lasts until the last call has ended.
func (b *batch) start() {
	b.encode()

	var last time.Time
	for _, call := range b.calls {
		if call.deadline.After(last) {
			last = call.deadline
		}
	}
	ctx, cancel := withSilenceTimeout(b.values, time.Until(last))
	follow(ctx, &b.response)
	b.cancel = cancel
	b.expire()

	go func() {
		defer cancel()
		trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { b.noteConnected() }}
		b.finish(ctx, b.exchange(httptrace.WithClientTrace(ctx, trace)))
	}()
}

// noteConnected sets the timeouts of the calls that are still waiting. net/http reads the body only afterwards.
func (b *batch) noteConnected() {
	b.lane.mu.Lock()
	defer b.lane.mu.Unlock()
	if b.connected { // the request is being repeated, with another token for example
		return
	}
	b.connected = true

	now := time.Now()
	for _, call := range b.calls {
		if !call.ended {
			kvapi.SetTimeout(b.body[call.offset:], uint32(max(replicaMillis(call.deadline.Sub(now)), 0)))
		}
	}
}

// exchange sends the batch, and delivers its answers. It returns why there are no more, which is an *Error if the whole
// batch was refused.
func (b *batch) exchange(ctx context.Context) error {
	c := b.lane.client
	r, err := c.roundTrip(ctx, b.lane.at, &request{method: http.MethodPost, path: kvapi.BatchPath, body: b.body})
	if err != nil {
		return err
	}
	defer r.Body.Close()

	if r.StatusCode != http.StatusOK || r.Header.Get("Content-Type") != kvapi.BatchType {
		body, _ := io.ReadAll(io.LimitReader(r.Body, 1<<16)) // if this fails, the status still describes the error
		return batchRefusal(r, body)
	}
	if err := c.pin.check(r, nil); err != nil {
		return err
	}

	for in := bufio.NewReader(notingReader{r.Body, &b.response}); ; { // to the end, so that the connection can be used again
		a, err := kvapi.ReadAnswer(in)
		if err == io.EOF {
			err = io.ErrUnexpectedEOF // for calls that are still waiting
		} else if err == nil && a.Call >= len(b.calls) {
			err = kvapi.ErrBadAnswer
		}
		if err != nil {
			return c.transportError(b.lane.at, err)
		}
		b.deliver(b.calls[a.Call], &a)
	}
}

// batchRefusal returns the error of a response that has no answers. Either the batch had no effect or the error is
// retryable, because a call must not fail for a reason that may concern only the route of batches.
func batchRefusal(r *http.Response, body []byte) *Error {
	if r.StatusCode < http.StatusMultipleChoices { // whatever has accepted the batch may have passed it on
		return &Error{Code: "http", Message: kvapi.ErrBadAnswer.Error(), Applied: "unknown", Status: http.StatusBadGateway}
	}

	e := refusal(r.StatusCode, r.Status, body)
	if e.Applied == "no" || (e.Applied == "unknown" && Retryable(e)) {
		return e
	}
	return foreignRefusal(r.StatusCode, r.Status, body) // the JSON of a gateway may have a code too
}

func (b *batch) deliver(call *sharedCall, a *kvapi.Answer) {
	b.lane.mu.Lock()
	defer b.lane.mu.Unlock()
	b.answered = true
	b.lane.unanswered = 0
	switch a.Status {
	case kvapi.StatusAlone:
		b.endAlone(call)
	case http.StatusOK:
		b.end(call, Answer{Body: a.Body, Index: a.Index, Leader: a.Leader, TTL: time.Duration(a.TTLMillis) * time.Millisecond}, nil)
	default:
		e := refusal(a.Status, http.StatusText(a.Status), a.Body)
		b.end(call, Answer{Uncertain: e.Applied != "no"}, e)
	}
}

// finish ends the calls that the exchange has left without an answer.
func (b *batch) finish(ctx context.Context, cause error) {
	l := b.lane
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.waiting == 0 {
		return
	}

	refused, _ := errors.AsType[*Error](cause)
	if refused == nil && !b.answered && b.connected {
		l.noteUnanswered()
	}
	l.offered = false
	// A proxy may pass the offer on, and yet not know the route, or send batches to an older build.
	if refused != nil && (refused.Code == "http" || refused.Code == "not_found") {
		l.refused = time.Now()
	}
	switch {
	case refused != nil && refused.Applied == "no":
		b.sendAlone() // the replica may be an older build; otherwise each call gets its own error
		return
	case ctx.Err() != nil:
		return // each call times out by itself
	}

	for _, call := range b.calls {
		err := cause
		if refused != nil {
			err = new(*refused) // the caller may change it
		}
		b.end(call, Answer{Uncertain: b.connected}, err)
	}
}

// transportError returns the error with which net/http would report cause for a lone call.
func (c *Client) transportError(at string, cause error) error {
	return &url.Error{Op: "Post", URL: c.scheme + at + kvapi.BatchPath, Err: cause}
}
