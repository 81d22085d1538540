package service

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/watch"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/origin"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// HandlerFor returns a handler for your own HTTP server. It serves /v1/call/, /v1/streams/, /v1/sessions and
// /v1/openapi.json through this replica and the middleware of [Replica.Use]. It has no route that monitors or
// administers the cluster, and none from [Replica.Handle]. To mount it under a prefix, use http.StripPrefix.
//
// It checks neither a token nor the origin of a request. Your server must authenticate callers, decide which operations
// they may use, and handle CORS and cross-site request forgery.
//
// Requests wait until Setup has returned. Once the replica is stopping, streams end and new requests get status 503.
// A browser's EventSource gives up after any error status, so a request for server-sent events that fails only for
// the moment gets an empty stream instead, and the browser reconnects.
//
// Each session belongs to the user who has opened it. user returns the identity that your server has authenticated for a
// request, which must be the same at every replica. It is called concurrently, for each request that opens or uses a
// session. If user is nil or returns "", that request gets status 403; calls without a session are still served.
//
// To other users, and at the replica's own port, such a session does not exist. Sessions get status 409 until all
// members have run together on a release that has HandlerFor, without --max-cluster-version.
func (r *Replica) HandlerFor(user func(*http.Request) string) http.Handler {
	r.hasMount.Store(true)
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		r.serveMounted(w, q.WithContext(context.WithValue(q.Context(), mountedKey{}, mount{q, user})))
	})
}

// mountedKey is the context key of the mount of a request that has come through HandlerFor.
type mountedKey struct{}

type mount struct {
	request *http.Request              // before the middleware
	user    func(*http.Request) string // may be nil
}

// sessionUser returns the machine.Call.User for a request that opens or uses a session.
func (r *Replica) sessionUser(q *http.Request) (uint64, error) {
	m, mounted := q.Context().Value(mountedKey{}).(mount)
	if !mounted && r.hasMount.Load() && r.hasLostContext(q) {
		// The request may have come through HandlerFor, and must not reach the sessions of the replica's own port.
		return 0, node.NewError("forbidden", "middleware from Replica.Use has replaced the request's context, which says whose "+
			"session this is; derive the new context from Request.Context")
	}
	if !mounted {
		return 0, nil
	}
	if m.user == nil {
		return 0, node.NewError("forbidden", "a session needs a user, and this handler knows none; call without a session, or "+
			"give Replica.HandlerFor a function that returns the caller's identity")
	}

	user := m.user(m.request)
	if user == "" {
		return 0, node.NewError("forbidden", "only a user who is signed in can have a session")
	}
	if err := r.checkUsersInEffect(q.Context()); err != nil {
		return 0, err
	}
	sum := sha256.Sum256([]byte(user))
	return max(binary.LittleEndian.Uint64(sum[:]), 1), nil
}

// hasLostContext reports whether middleware has dropped the values that Replica.entry has passed to it.
func (r *Replica) hasLostContext(q *http.Request) bool {
	return len(r.middleware) > 0 && q.Context().Value(connKey{}) == nil
}

// checkUsersInEffect returns an error unless all members keep the users of sessions.
func (r *Replica) checkUsersInEffect(ctx context.Context) error {
	inEffect := func() bool { return r.node.Server.Version().Revision >= machine.RevisionUsers }
	if err := r.awaitRevision(ctx); err != nil || inEffect() {
		return err
	}
	if err := r.node.Barrier(ctx); err != nil || inEffect() { // this replica may lag behind the upgrade
		return err
	}
	return node.NewError("refused", "sessions for users begin once every member runs this release of seaworthy, "+
		"without --max-cluster-version; until then, call without a session")
}

func isMounted(q *http.Request) bool { return q.Context().Value(mountedKey{}) != nil }

func (r *Replica) serveMounted(w http.ResponseWriter, q *http.Request) {
	w.Header().Set("Cache-Control", "no-store") // a cached read is not linearizable
	origin.SetHeaders(w.Header())
	if err := r.checkMounted(w, q); err != nil {
		web.WriteError(w, err)
		return
	}

	if !r.awaitSetup(q.Context()) || !r.tasks.TryAcquire(1) {
		failMounted(w, q, server.ErrClosed)
		return
	}
	defer r.tasks.Release(1)

	r.admin.NameCluster(w)
	r.mounted.ServeHTTP(w, q)
}

// checkMounted refuses a request that no replica's HandlerFor could serve.
func (r *Replica) checkMounted(w http.ResponseWriter, q *http.Request) error {
	// A ServeMux would redirect an unclean path, to a location without the application's prefix. A route from Handle
	// takes precedence if it has a host.
	_, pattern := r.mounted.Handler(q)
	_, served := r.mux.Handler(q)
	if pattern == "" || served != pattern || q.URL.Path != path.Clean("/"+q.URL.Path) {
		return node.NewError("not_found", fmt.Sprintf("there is no %.16s %.200q; this handler serves POST %sNAME and "+
			"GET %sNAME, after http.StripPrefix has removed any prefix", q.Method, q.URL.Path, callPath, streamsPath))
	}

	if wantsEvents(q) && !canFlush(w) {
		return node.NewError("failed", "the server's middleware has wrapped the http.ResponseWriter in one that cannot "+
			"flush events; give it the method Unwrap, as http.ResponseController describes")
	}
	return nil
}

// awaitSetup reports whether the replica serves requests. A server that Setup has started may receive one earlier.
func (r *Replica) awaitSetup(ctx context.Context) bool {
	select {
	case <-r.setUp:
	case <-r.stopping:
	case <-ctx.Done():
		return false
	case <-time.After(node.RequestTime):
		return false
	}

	select {
	case <-r.stopping:
		return false
	default:
		return true
	}
}

// failMounted writes an error for a caller of a mounted handler.
func failMounted(w http.ResponseWriter, q *http.Request, err error) {
	e := *node.ErrorOf(err)
	e.Leader = "" // the cluster's addresses are not for the application's users

	status, _ := node.StatusOf(&e)
	temporary := status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
	if !temporary || !wantsEvents(q) {
		web.WriteError(w, &e)
		return
	}

	// Clients ignore the unknown field. No blank line follows, because an event without an ID makes some of them forget
	// their position.
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprintf(w, "retry: %d\nunavailable: %s\n", node.RetryTime.Milliseconds(), e.Code)
}

func wantsEvents(q *http.Request) bool {
	return strings.HasPrefix(q.URL.Path, streamsPath) && watch.WantsEvents(&web.Request{Request: q})
}

// canFlush reports whether http.ResponseController can flush w. Trying it would send the status.
func canFlush(w http.ResponseWriter) bool {
	switch w := w.(type) {
	case http.Flusher, interface{ FlushError() error }:
		return true
	case interface{ Unwrap() http.ResponseWriter }:
		return canFlush(w.Unwrap())
	}
	return false
}
