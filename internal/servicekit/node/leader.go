package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/bearer"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Followers forward over the peer connections (server.Submit). Builds from before that forward over HTTP and accept
// nothing else, so during a rolling upgrade these headers still pass between replicas.
const (
	// ForwardedHeader marks a request from another replica, which is not forwarded again.
	ForwardedHeader = "Seaworthy-Forwarded"
	// InVainHeader marks a refusal after which the request may be sent elsewhere.
	InVainHeader = "Seaworthy-In-Vain"
	// TimeHeader carries the log time of the reply to a forwarded request.
	TimeHeader = "Seaworthy-Time"
)

// errNotSent means that a request to an older leader had no effect, and may be repeated.
var errNotSent = errors.New("the leader has not taken the request")

// AtLeader runs submit, or legacy with the leader's client address while that is an older build.
func (s *Node) AtLeader(ctx context.Context, submit func() error, legacy func(leader string) error) error {
	for {
		refusal := submit()
		if !errors.Is(refusal, server.ErrCannotForward) {
			return refusal
		}
		if leader := ErrorOf(refusal).Leader; leader != "" {
			if err := legacy(leader); err != errNotSent {
				return err
			}
		}
		if !Pause(ctx) {
			return refusal
		}
	}
}

// LeaderOnly runs a request that this replica can serve only as leader. It waits until some replica leads.
func (s *Node) LeaderOnly(ctx context.Context, request func() error) (outcome error) {
	if err := s.WithLeader(ctx, func() error {
		if outcome = request(); errors.Is(outcome, server.ErrNotLeader) && ErrorOf(outcome).Leader == "" {
			return outcome
		}
		return nil
	}); err != nil {
		return err
	}
	return outcome
}

// LegacyCommand sends a command of the key-value store to an older leader.
func (s *Node) LegacyCommand(ctx context.Context, leader string, command []byte) (r server.Result, err error) {
	reply, header, err := s.legacy(ctx, leader, http.MethodPost, "/v1/command", command)
	if err != nil {
		return r, err
	}
	r.Time, err = strconv.ParseUint(header.Get(TimeHeader), 10, 64)
	if err != nil {
		return r, server.ErrUnknown // something other than a replica has answered
	}
	index, _ := strconv.ParseUint(header.Get("Index"), 10, 64) // zero is "not known"
	r.Reply, r.Index, r.Forwarded = reply, core.Index(index), " "+leader
	return r, nil
}

// legacyJSON is legacy for a request that is answered with JSON.
func legacyJSON[T any](ctx context.Context, s *Node, leader, method, path string, body []byte) (answer T, err error) {
	text, _, err := s.legacy(ctx, leader, method, path, body)
	if err == nil && json.Unmarshal(text, &answer) != nil {
		err = server.ErrUnknown
	}
	return answer, err
}

// legacy sends one request to an older leader, and abandons it when another replica leads. It carries no header of
// the client's: some, such as Idempotency-Key, would let net/http send it twice.
func (s *Node) legacy(ctx context.Context, leader, method, path string, body []byte) ([]byte, http.Header, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(leaderPoll, func() { s.awaitOtherLeader(ctx, leader); cancel() }).Stop()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	q, err := s.peerRequest(httptrace.WithClientTrace(ctx, trace), leader, method, path, body)
	if err != nil {
		return nil, nil, err
	}
	q.Header.Set(ForwardedHeader, "a replica")
	q.Header.Set(kvapi.ClusterHeader, s.Identity().Cluster)
	if end, ok := ctx.Deadline(); ok {
		q.Header.Set(kvapi.TimeoutHeader, strconv.FormatInt(max(time.Until(end).Milliseconds(), 1), 10))
	}
	answer, err := s.peers.Do(q)
	if err != nil && !connected.Load() {
		return nil, nil, errNotSent
	} else if err != nil {
		return nil, nil, server.ErrUnknown
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, MessageBytesMax+1))
	e := &Error{status: answer.StatusCode}
	switch {
	case answer.Header.Get(InVainHeader) != "":
		return nil, nil, errNotSent
	case err == nil && answer.StatusCode == http.StatusOK:
		return text, answer.Header, nil
	case err != nil || json.Unmarshal(text, e) != nil || e.Code == "":
		return nil, nil, server.ErrUnknown
	case e.Code == "other_cluster":
		return nil, nil, errNotSent
	}
	return nil, nil, e
}

const leaderPoll = 100 * time.Millisecond

// awaitOtherLeader returns when a replica with another client address leads, or ctx is done.
func (s *Node) awaitOtherLeader(ctx context.Context, address string) {
	for ctx.Err() == nil {
		if m, err := s.Leader(ctx); err == nil && m.Client != address {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(leaderPoll):
		}
	}
}

// peerRequest returns an authenticated request to another replica's client address.
func (s *Node) peerRequest(ctx context.Context, address, method, path string, body []byte) (*http.Request, error) {
	q, err := http.NewRequestWithContext(ctx, method, s.scheme+"://"+address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if s.NeedsToken() && bearer.Exposes(q.URL) && !s.trustNetwork {
		return nil, NewError("refused", "the token would travel to "+address+" in clear text; give the replicas TLS or, on a "+
			"network that you trust, --insecure-open-to-everybody (in Go, kvserver.Options.TrustNetwork)")
	}
	s.transport.Authorize(q)
	return q, nil
}
