package failover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// A backup or a snapshot takes as long as the store is large, so it has no fixed timeout. Instead, whenever the replica
// has sent nothing for probeInterval, the client checks that it is still alive.
const (
	probeInterval = 2 * time.Second
	// streamSilenceMax ends a response whose connection has died, although the replica answers on other connections.
	streamSilenceMax = 30 * time.Second
)

// errStalled matches context.DeadlineExceeded, like other timeouts.
var errStalled = fmt.Errorf("client: the replica has stopped responding: %w", context.DeadlineExceeded)

// awaitWhileAlive runs wait, and calls cancel if the replica at an address stops answering meanwhile.
func (c *Client) awaitWhileAlive(ctx context.Context, cancel context.CancelCauseFunc, at string, wait func()) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer time.AfterFunc(probeInterval, func() {
		for ctx.Err() == nil {
			if _, err := c.attempt(ctx, attemptTimeoutMax, at, get("/livez")); err != nil && ctx.Err() == nil {
				c.avoid(at)
				cancel(errStalled)
			}
			ctxtime.Sleep(ctx, probeInterval)
		}
	}).Stop()
	wait()
}

// guardedBody is a response body whose reads fail if the replica stalls. The time between reads does not count.
type guardedBody struct {
	body   io.ReadCloser
	client *Client
	at     string
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func (g *guardedBody) Read(p []byte) (n int, err error) {
	defer time.AfterFunc(streamSilenceMax, func() { g.cancel(errStalled) }).Stop()
	g.client.awaitWhileAlive(g.ctx, g.cancel, g.at, func() { n, err = g.body.Read(p) })
	if err != nil && err != io.EOF && g.ctx.Err() != nil {
		err = context.Cause(g.ctx)
	}
	return n, err
}

func (g *guardedBody) Close() error {
	defer g.cancel(nil)
	return g.body.Close()
}

// openGuarded sends a request without a timeout. It fails, as do reads of the response, if the replica stalls.
func (c *Client) openGuarded(ctx context.Context, at, method, path string) (io.ReadCloser, error) {
	g := &guardedBody{client: c, at: at}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	q, err := c.Request(g.ctx, at, method, path, nil)
	if err == nil {
		c.awaitWhileAlive(g.ctx, g.cancel, at, func() { g.body, err = c.Open(q) })
	}
	if err != nil {
		g.cancel(err)
		return nil, context.Cause(g.ctx)
	}
	return g, nil
}

// Stream sends an idempotent request whose duration depends on the size of the state, so it has no timeout per
// attempt. It tries each replica once, after checking that it is ready. The replica need not be fit.
func (c *Client) Stream(ctx context.Context, method, path string) (io.ReadCloser, error) {
	return c.stream(ctx, readyEvenIfUnfit, method, path)
}

// StreamFromFit is like Stream, but turns to unfit replicas last. One whose disk hangs still answers the probes.
func (c *Client) StreamFromFit(ctx context.Context, method, path string) (io.ReadCloser, error) {
	return c.stream(ctx, "/readyz", method, path)
}

const readyEvenIfUnfit = "/readyz?exclude=fitness"

// stream begins with the replicas that pass the given check of readiness.
func (c *Client) stream(ctx context.Context, ready, method, path string) (io.ReadCloser, error) {
	type candidate struct{ at, ready string }
	var candidates []candidate
	for _, at := range c.addressOrder() {
		candidates = append(candidates, candidate{at, ready})
	}

	var failed []error
	for ; len(candidates) > 0; candidates = candidates[1:] {
		secondTry := candidates[0].ready != ready
		at, ready := candidates[0].at, candidates[0].ready
		_, err := c.attempt(ctx, c.patience(ctx, attemptTimeoutMax), at, get(ready))
		unready, answered := errors.AsType[*Error](err)
		// A replica whose state is in doubt is not ready, but makes backups. It refuses by itself what it must not serve.
		lastResort := secondTry && answered && unready.Code == "diverged"
		if err != nil && !lastResort {
			c.avoid(at)
			if answered && ready != readyEvenIfUnfit {
				candidates = append(candidates, candidate{at, readyEvenIfUnfit})
			} else {
				failed = append(failed, err)
			}
			continue
		}
		body, err := c.openGuarded(ctx, at, method, path)
		if refused, _ := errors.AsType[*Error](err); err == nil || (refused != nil && !Retryable(refused)) {
			return body, err
		}
		failed = append(failed, err)
	}
	return nil, errors.Join(failed...)
}

// Await sends a request without a timeout to one of the client's addresses, which need not be ready, and returns the
// response's body.
func (c *Client) Await(ctx context.Context, at, method, path string) ([]byte, error) {
	body, err := c.openGuarded(ctx, at, method, path)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}
