// Package httpapi serves the routes under /v1, the status page, and health checks. openapi.yaml in package kvserver
// describes them.
package httpapi

import (
	"net/http"
	"net/http/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/audit"
	"github.com/seaworthy-raft/seaworthy/internal/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/origin"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/metrics"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Handler serves the HTTP clients of one replica.
type Handler struct {
	service *service.Service
	metrics *metrics.Metrics
	txns    openTxns
	watches watches

	mux *http.ServeMux
	// byKey holds the routes whose paths end with a key, by pattern. They bypass mux, which would clean the path.
	byKey  map[string]http.Handler
	routes []web.Route
}

// New returns a handler that also serves the routes of other protocols, and pprof if profile is set.
func New(s *service.Service, m *metrics.Metrics, profile bool, others ...web.Route) *Handler {
	h := &Handler{service: s, metrics: m, watches: newWatches(), mux: http.NewServeMux(),
		byKey: map[string]http.Handler{}}
	audit.Register(s.Server, "transactions and watches", func() bool { return h.txns.leaked() || len(h.watches.large) > 0 })
	h.routes = append(h.ownRoutes(), others...)
	for _, r := range h.routes {
		if strings.HasSuffix(r.Pattern, "/kv/{key}") {
			h.byKey[r.Pattern] = h.observe(r)
		} else {
			h.mux.Handle(r.Pattern, h.observe(r))
		}
	}
	h.mux.Handle("GET /metrics", m.Handler())
	if profile {
		h.mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		h.mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		h.mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	}
	h.mux.HandleFunc("/", h.noRoute)
	s.StartSampling()
	return h
}

// Routes returns all routes, except /metrics and pprof.
func (h *Handler) Routes() []web.Route { return h.routes }

const keyPath = "/v1/kv/"

func (h *Handler) ownRoutes() []web.Route {
	route := func(pattern string, serve func(*web.Request) error, traits web.Traits, params ...string) web.Route {
		return web.Route{Pattern: pattern, Serve: serve, Traits: traits, Params: params}
	}
	return []web.Route{
		route("GET /v1/kv/{key}", h.get, web.Conditional, "consistency", "max_age"),
		route("HEAD /v1/kv/{key}", h.get, web.Conditional, "consistency", "max_age"),
		route("PUT /v1/kv/{key}", h.put, web.Body|web.Session|web.Conditional, "ttl"),
		route("POST /v1/kv/{key}", h.update, web.Body|web.Session, "append", "increment", "ttl"),
		route("DELETE /v1/kv/{key}", h.delete, web.Session|web.Conditional),
		route("GET /v1/scan", h.scan, 0, "prefix", "start", "end", "limit", "reverse", "keys", "consistency", "max_age"),
		route("DELETE /v1/scan", h.deleteRange, web.Session, "prefix", "start", "end", "all"),
		route("GET /v1/watch", h.watch, web.Lasting, "key", "prefix", "start", "end", "from", "wait"),
		route("POST /v1/txn", h.transaction, web.Body|web.Session, "consistency", "max_age"),
		route("POST /v1/txns", h.openTransaction, web.Session),
		route("POST /v1/txns/{txn}", h.commitTransaction, web.Session),
		route("DELETE /v1/txns/{txn}", h.abortTransaction, web.Session),
		route("GET /v1/txns/{txn}/kv/{key}", h.txnGet, 0, "consistency", "max_age"), // it is linearizable, which satisfies any
		route("PUT /v1/txns/{txn}/kv/{key}", h.txnPut, web.Body|web.Session, "ttl"),
		route("DELETE /v1/txns/{txn}/kv/{key}", h.txnDelete, web.Session),
		route("POST /v1/command", h.command, web.Body|web.Session, "consistency", "max_age", "ttl"),
		route("POST /v1/sessions", h.register, 0),
		route("DELETE /v1/sessions/{session}", h.closeSession, 0),
		route("GET /v1/status", h.status, web.Local, "activity"),
		route("GET /v1/cluster", h.cluster, web.Local, "activity"),
		route("GET /v1/leader", h.leader, web.Local),
		route("POST /v1/leader", h.transfer, 0, "to"),
		route("GET /v1/members", h.members, web.Local),
		route("POST /v1/members", h.addMember, web.Body|web.Session),
		route("POST /v1/members/{id}", h.changeMember, 0, "promote", "demote"),
		route("PUT /v1/members/{id}", h.updateMember, web.Body),
		route("DELETE /v1/members/{id}", h.removeMember, web.Session),
		route("POST /v1/snapshot", h.snapshot, web.Local|web.Lasting),
		route("GET /v1/backup", h.backup, web.Lasting),
		route("GET /v1/events", h.events, web.Local),
		route("GET /{$}", h.page, web.Local|web.AnyParams),
		route("GET /livez", h.live, web.Local|web.AnyParams),
		route("GET /readyz", h.ready, web.Local|web.AnyParams),
	}
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	w.Header().Set("Cache-Control", "no-store") // a cached read is not linearizable
	origin.SetHeaders(w.Header())
	if err := h.checkOrigin(q); err != nil {
		web.WriteError(w, service.NewError("cross_origin", err.Error()))
		return
	}
	if !h.authenticated(q) {
		w.Header().Set("WWW-Authenticate", `Basic realm="the token, as password"`)
		web.WriteError(w, service.NewError("unauthorized",
			`the header "Authorization: Bearer TOKEN" is missing, or its token is wrong`))
		return
	}
	h.nameCluster(w)
	path, txn, key := keyPattern(q.URL.Path)
	if path == "" {
		h.mux.ServeHTTP(w, q)
	} else if next := h.byKey[q.Method+" "+path]; next != nil {
		q.SetPathValue("txn", txn)
		q.SetPathValue("key", key)
		next.ServeHTTP(w, q)
	} else {
		h.noRoute(w, q)
	}
}

// keyPattern returns the pattern of a path that ends with a key, or "".
func keyPattern(path string) (pattern, txn, key string) {
	if key, ok := strings.CutPrefix(path, keyPath); ok {
		return keyPath + "{key}", "", key
	}
	rest, ok := strings.CutPrefix(path, txnPath)
	if txn, key, found := strings.Cut(rest, "/kv/"); ok && found {
		return txnPath + "{txn}/kv/{key}", txn, key
	}
	return "", "", ""
}

// nameCluster names the cluster in a response. Call it again after a request has waited for the log: the replica may
// have learned its history meanwhile.
func (h *Handler) nameCluster(w http.ResponseWriter) {
	own := h.service.Identity()
	w.Header().Set(kvapi.ClusterHeader, own.Cluster)
	if own.History != "" {
		w.Header().Set(kvapi.HistoryHeader, own.History)
	}
}

// checkOrigin refuses the requests that pages of other sites make a browser send.
func (h *Handler) checkOrigin(q *http.Request) error {
	if h.service.NeedsToken() {
		return origin.CheckWrite(q)
	}
	if origin.CheckOpen(q, h.service.Hosts) == nil {
		return nil
	}
	hosts := slices.Clone(h.service.Hosts)
	status, _ := h.service.Server.Status(q.Context()) // a stopped replica has no members
	for _, m := range status.Configuration.Members {
		_, client := server.SplitAddress(m.Address)
		hosts = append(hosts, client)
	}
	return origin.CheckOpen(q, hosts)
}

func (h *Handler) authenticated(q *http.Request) bool {
	if !h.service.NeedsToken() || q.URL.Path == "/livez" || q.URL.Path == "/readyz" {
		return true
	}
	if _, password, ok := q.BasicAuth(); ok { // lets a browser prompt for the token
		return h.service.Accepts([]byte(password))
	}
	scheme, token, _ := strings.Cut(q.Header.Get("Authorization"), " ")
	return strings.EqualFold(scheme, "Bearer") && h.service.Accepts([]byte(token))
}

// noRoute distinguishes a wrong method from a wrong path.
func (h *Handler) noRoute(w http.ResponseWriter, q *http.Request) {
	var allowed []string
	path, _, _ := keyPattern(q.URL.Path)
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete} {
		other := *q
		other.Method = method
		if _, pattern := h.mux.Handler(&other); path == "" && pattern != "/" || h.byKey[method+" "+path] != nil {
			allowed = append(allowed, method)
		}
	}
	code := "not_found"
	if len(allowed) > 0 {
		code = "wrong_method"
		w.Header().Set("Allow", strings.Join(allowed, ", "))
	}
	web.WriteError(w, service.NewError(code, "there is no "+q.Method+" "+q.URL.Path+"; openapi.yaml lists the routes"))
}

// observe serves, measures and logs the requests of a route.
func (h *Handler) observe(r web.Route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		begin := time.Now()
		seen := &statusWriter{ResponseWriter: w, status: http.StatusOK}
		r.Run(h.service, seen, q)
		took := time.Since(begin)
		h.metrics.Requests.WithLabelValues(r.Pattern, strconv.Itoa(seen.status)).Observe(took.Seconds())
		h.service.Logger.Debug("request", "route", r.Pattern, "path", q.URL.Path, "status", seen.status, "took", took,
			"client", web.Client(q))
	})
}

// statusWriter remembers the status of a response.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap serves http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
