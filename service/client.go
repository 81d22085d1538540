package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/watch"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// ErrUnknown means that the outcome of a command is unknown, typically because the context expired after the request
// was sent. The command may have taken effect, may do so later, or may never do so. It equals client.ErrUnknown.
var ErrUnknown = client.ErrUnknown

// Client reaches a cluster for [Op.Call]. It is safe for concurrent use, and should be reused: it keeps one session for
// each command that it has had in flight at the same time.
type Client struct {
	transport
	level server.Level
}

// transport is the network, or a replica in this process.
type transport interface {
	// send retries until it has an answer or ctx is done. repeated reports whether an attempt before the last may have
	// taken effect, and uncertain whether any may have. An operation's error is a *Rejection.
	send(ctx context.Context, c *machine.Call, level server.Level) (result []byte, repeated, uncertain bool, err error)
	// wait returns the answer of a query once it does not have the tag. After a while it returns the tag alone.
	wait(ctx context.Context, c *machine.Call, level server.Level, tag string) (answer, error)
	// follow is like failover.Client.Follow.
	follow(ctx context.Context, stream string, from uint64, deliver func(index uint64, data []byte) bool) error
	register(ctx context.Context) (session uint64, err error)
	sessions() *failover.Sessions
	close()
}

// NewClient returns a client. It does not connect until the first call, and fails in the same cases as [client.New].
func NewClient(config client.Config) (*Client, error) {
	c, err := failover.New(failover.Config(config))
	if err != nil {
		return nil, err
	}
	return &Client{transport: remote{c}}, nil
}

// WithLevel returns a client that shares c's connections, and runs queries at another level than server.Linearizable.
func (c *Client) WithLevel(level server.Level) *Client { return &Client{c.transport, level} }

// Close closes idle connections. The client remains usable.
func (c *Client) Close() { c.close() }

func (c *Client) call(ctx context.Context, name string, read bool, argument []byte) (result []byte, err error) {
	if len(argument) > machine.BytesMax {
		return nil, clientError(errTooLarge)
	}
	call := machine.Call{Name: name, Argument: argument}
	if read {
		result, _, _, err = c.send(ctx, &call, c.level)
		return result, err
	}
	var rejection *Rejection
	err = c.sessions().Once(ctx, c.register, func(session, serial uint64) (failover.Outcome, error) {
		call.Session, call.Serial = session, serial
		answer, repeated, uncertain, err := c.send(ctx, &call, server.Linearizable)
		result = answer
		if rejection, _ = err.(*Rejection); rejection != nil {
			return failover.Outcome{}, nil // the session vouches for earlier attempts too
		}
		if codeOf(err) == "session_unknown" {
			return failover.Outcome{Expired: true, Uncertain: repeated}, nil
		}
		return failover.Outcome{Uncertain: uncertain}, err
	})
	if rejection != nil {
		return nil, rejection
	}
	return result, err
}

// callOnce makes a call through a new client.
func callOnce(ctx context.Context, config failover.Config, call machine.Call, read bool) ([]byte, error) {
	c, err := NewClient(client.Config(config))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.call(ctx, call.Name, read, call.Argument)
}

func codeOf(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code
	}
	return ""
}

// rejectionOf returns the body of a response if it is an operation's error, and otherwise nil.
func rejectionOf(a failover.Answer, err error) (e *node.Error) {
	if codeOf(err) != codeRejected || json.Unmarshal(a.Body, &e) != nil {
		return nil
	}
	e.Wraps = a.Header.Get(wrapsHeader)
	return e
}

// remote is the transport over HTTP.
type remote struct{ *failover.Client }

func (r remote) sessions() *failover.Sessions { return &r.Sessions }
func (r remote) close()                       { r.Close() }

func (r remote) send(ctx context.Context, c *machine.Call, level server.Level) ([]byte, bool, bool, error) {
	path := callPath + c.Name
	if level != server.Linearizable {
		path += "?consistency=" + level.String()
	}
	header := acceptCorrections()
	if c.Session != 0 {
		header.Set("Session", strconv.FormatUint(c.Session, 10))
		header.Set("Serial", strconv.FormatUint(c.Serial, 10))
	}
	earlier := false
	for from := 0; ; from++ { // during an upgrade, only some replicas have a new operation
		a, err := r.SendWith(ctx, header, from, http.MethodPost, path, c.Argument, true)
		if e := rejectionOf(a, err); e != nil {
			err = rejectionIn(e)
		}
		if err != nil {
			a.Body = nil
		}
		if codeOf(err) != "not_found" || from+1 >= len(r.Addresses()) {
			return readResult(a), earlier || a.Repeated, earlier || a.Uncertain, err
		}
		earlier = earlier || a.Uncertain
	}
}

func (r remote) wait(ctx context.Context, c *machine.Call, level server.Level, tag string) (answer, error) {
	wait := watch.ProgressInterval
	if tag == "" { // no answer has it
		wait = 0
	}
	params := url.Values{"tag": {tag}, "consistency": {level.String()}}
	a, err := r.Poll(ctx, acceptCorrections(), wait, callPath+c.Name, params, c.Argument)
	got := answer{server.Result{Reply: readResult(a)}, rejectionOf(a, err), a.Header.Get(tagHeader)}
	if err != nil && got.rejection == nil {
		return answer{}, err
	}
	index, err := strconv.ParseUint(a.Header.Get("Index"), 10, 64)
	got.Index = core.Index(index)
	if err != nil || got.tag == "" {
		return answer{}, fmt.Errorf("service: the response %.100q has no Index and Tag; is it from middleware or a proxy?", a.Body)
	}
	return got, nil
}

func (r remote) follow(ctx context.Context, stream string, from uint64, deliver func(uint64, []byte) bool) error {
	return r.Follow(ctx, streamsPath+stream, url.Values{}, from, func(index uint64, data []byte) (bool, error) {
		return deliver(index, data), nil
	})
}

func (r remote) register(ctx context.Context) (uint64, error) {
	a, err := r.Send(ctx, 0, http.MethodPost, sessionsPath, nil, true)
	if err != nil {
		return 0, err
	}
	var answer registered
	if json.Unmarshal(a.Body, &answer) != nil || answer.Session == 0 {
		return 0, fmt.Errorf("service: %.100q is not a session; is this the address of a replica?", a.Body)
	}
	return answer.Session, nil
}

// local is the transport of Replica.Client.
type local struct {
	replica *Replica
	pool    failover.Sessions
}

func (l *local) sessions() *failover.Sessions { return &l.pool }
func (l *local) close()                       {}

func (l *local) send(ctx context.Context, c *machine.Call, level server.Level) (result []byte, repeated, uncertain bool, err error) {
	share := l.replica.node.NewShare()
	defer share.Release()
	repeated, uncertain, err = retry(ctx, func() error {
		r, err := l.replica.execute(ctx, c, level, &share)
		result = r.Reply
		return err
	})
	return result, repeated, uncertain, err
}

func (l *local) wait(ctx context.Context, c *machine.Call, level server.Level, tag string) (a answer, err error) {
	share := l.replica.node.NewShare()
	defer share.Release()
	_, _, err = retry(ctx, func() (err error) {
		a, _, err = l.replica.awaitAnswer(ctx, c, &tag, watch.ProgressInterval, &share, func(ctx context.Context) (server.Result, error) {
			return l.replica.execute(ctx, c, level, &share)
		})
		return err
	})
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return a, err
}

func (l *local) follow(ctx context.Context, stream string, from uint64, deliver func(uint64, []byte) bool) error {
	share := l.replica.node.NewShare()
	defer share.Release()
	_, _, err := retry(ctx, func() error {
		c, err := l.replica.openStream(ctx, stream, from, &share)
		if err != nil {
			return err
		}
		defer l.replica.endWaiting()
		for ctx.Err() == nil {
			b, err := c.await(ctx, watch.ProgressInterval)
			share.Release() // the caller gets its own copy, and may be slow
			from = c.from
			if err != nil || (b.Index != 0 && !deliver(b.Index, []byte(b.JSON))) {
				return err
			}
		}
		return ctx.Err()
	})
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return err
}

func (l *local) register(ctx context.Context) (session uint64, err error) {
	_, _, err = retry(ctx, func() (err error) {
		session, err = l.replica.register(ctx, 0)
		return err
	})
	return session, err
}

// retry repeats an idempotent request for as long as this replica may yet answer it.
func retry(ctx context.Context, request func() error) (repeated, uncertain bool, err error) {
	for {
		err := request()
		if err == nil {
			return uncertain, uncertain, nil
		}
		e := clientError(err)
		repeated, uncertain = uncertain, uncertain || e.Applied != "no"
		if e.Code == codeRejected {
			return repeated, uncertain, rejectionIn(node.ErrorOf(err))
		}
		if !failover.Retryable(e) || e.Code == "stopped" || e.Code == "removed" || e.Code == "diverged" {
			return repeated, uncertain, e
		}
		if !ctxtime.Sleep(ctx, node.RetryPause) {
			return repeated, uncertain, fmt.Errorf("service: no answer (%w); the last attempt: %w", ctx.Err(), e)
		}
	}
}

// clientError returns the error that a client would receive over HTTP.
func clientError(err error) *client.Error {
	e := node.ErrorOf(err)
	status, _ := node.StatusOf(e)
	return &client.Error{Code: e.Code, Message: e.Message, Applied: e.Applied, Leader: e.Leader, Oldest: e.Oldest, Status: status}
}
