package service

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/internal/host/node/watch"
	"github.com/seaworthy-raft/seaworthy/internal/host/node/web"
	"github.com/seaworthy-raft/seaworthy/internal/host/origin"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Handler returns a handler for your own HTTP server. It serves /v1/call/, /v1/streams/, /v1/sessions and
// /v1/openapi.json through this replica and the middleware of [Replica.Use]. It has no route that monitors or administers
// the cluster, and none from [Replica.Handle]. To mount it under a prefix, use http.StripPrefix.
//
// It checks neither a token nor the origin of a request. Your server must authenticate callers, decide which operations
// they may use, and handle CORS and cross-site request forgery.
//
// Requests wait until Setup has returned. Once the replica is stopping, streams end and new requests get status 503.
// A browser's EventSource gives up after any error status, so a request for server-sent events that fails only for
// the moment gets an empty stream instead, and the browser reconnects.
func (r *Replica) Handler() http.Handler { return http.HandlerFunc(r.serveMounted) }

// mountedKey marks the context of a request that has come through Handler.
type mountedKey struct{}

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
	r.mounted.ServeHTTP(w, q.WithContext(context.WithValue(q.Context(), mountedKey{}, true)))
}

// checkMounted refuses a request that no replica's Handler could serve.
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

// failMounted writes an error for a caller of Handler.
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
