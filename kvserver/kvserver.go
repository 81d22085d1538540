package kvserver

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/metrics"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/httpapi"
	storemetrics "github.com/seaworthy-raft/seaworthy/kvserver/internal/metrics"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/redisapi"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/riotapi"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Options configures the HTTP and Redis APIs of a replica. The zero value is valid.
type Options struct {
	// Token returns the token that clients must currently present: as "Authorization: Bearer TOKEN", or with AUTH. Only
	// /livez and /readyz are served without it. If Token and Tokens are nil, clients need no token.
	Token func() string
	// Tokens replaces Token for a cluster that rotates its token: a client may present any of the returned ones.
	// Requests to other replicas try them in order.
	Tokens func() []string
	// AdminTokens, if not nil, returns the only tokens that may change the members or the leader, take snapshots and
	// backups, repair a replica and read profiles. They also grant all that a client's token does. A token that is
	// empty, or is a client's token too, is not an admin token.
	AdminTokens func() []string
	// Hosts lists further names by which HTTP clients may address a replica that requires no token, over loopback and
	// without TLS. IP addresses, localhost and the members' names are always allowed, and "*" allows any name. Others
	// are refused, because a web site can point its own name at 127.0.0.1.
	Hosts []string
	// TLS is used to reach the client addresses of other replicas; nil means plain HTTP.
	TLS *tls.Config
	// DialTLS replaces TLS for a cluster that rotates its CA. It returns a verified TLS connection to a client address.
	DialTLS func(ctx context.Context, address string) (net.Conn, error)
	// TrustNetwork lets the replica send the token to the client addresses of other machines without TLS. Otherwise
	// /v1/cluster and the status page show an error for each such member.
	TrustNetwork bool
	// Secrets reports the state of the certificate and the tokens, for /metrics and the status. It may be nil.
	Secrets func() SecretsStatus
	// Logger receives membership changes, leadership transfers and, at debug level, every request. The default is
	// slog.Default(). Like server.Config.Logger, it delays no request.
	Logger *slog.Logger
	// Changes feeds watches. If it is nil, watches are refused.
	Changes *Changes
	// OfferBatches tells Go clients that they may send concurrent commands together to /v1/batch, which raises their
	// throughput. Middleware that inspects /v1/command does not see those commands. The route is served either way.
	OfferBatches bool
	// Profile serves pprof under /debug/pprof/.
	Profile bool
	// QuotaBytes bounds the size of the store, as kv.Usage.Bytes counts it; zero means no bound. A write through this
	// replica that would grow the store beyond it is refused. Reads and deletes are not affected.
	QuotaBytes uint64
	// MemoryBytes does the same for kv.Usage.MemoryBytes, which is what a store on an engine still keeps in memory. It is
	// checked five times a second.
	MemoryBytes uint64
}

// SecretsStatus describes the secrets that a replica uses.
type SecretsStatus struct {
	// CertificateExpiry and CAExpiry are when the replica's certificate, and the chain that has signed it, expire. They
	// are zero if there is none.
	CertificateExpiry, CAExpiry time.Time
	// Problem says why a secret is invalid or could not be reloaded, or is nil.
	Problem error
}

func (o *Options) metrics(v *store.Service) *metrics.Metrics {
	m := storemetrics.New(v.Server, v.Usage, v.Quota())
	if secrets := o.secrets(); secrets != nil {
		m.ExportSecrets(secrets)
	}
	return m
}

func (o *Options) secrets() node.SecretsFunc {
	secrets := o.Secrets
	if secrets == nil {
		return nil
	}
	return func() (certificate, ca time.Time, valid bool) {
		status := secrets()
		return status.CertificateExpiry, status.CAExpiry, status.Problem == nil
	}
}

func (o *Options) service(s *server.Server) *store.Service {
	options := store.Options{Tokens: o.Tokens, Hosts: o.Hosts, TLS: o.TLS, DialTLS: o.DialTLS, Logger: o.Logger,
		AdminTokens: o.AdminTokens, Secrets: o.secrets(), QuotaBytes: o.QuotaBytes, MemoryBytes: o.MemoryBytes,
		TrustNetwork: o.TrustNetwork}
	if token := o.Token; token != nil && o.Tokens == nil {
		options.Tokens = func() []string { return []string{token()} }
	}
	if o.Changes != nil {
		options.Changes = o.Changes.feed
	}
	return store.New(s, options)
}

func (o *Options) handler(v *store.Service, m *metrics.Metrics) http.Handler {
	h := httpapi.New(v, m, o.Profile, riotapi.Routes(v)...)
	h.OfferBatches = o.OfferBatches
	return h
}

// New returns the HTTP API of a replica whose state machine is a kv.Machine. Each member's address must be its peer
// address and its client address, separated by a space, as in "10.0.0.4:7000 10.0.0.4:8000".
func New(s *server.Server, o Options) http.Handler {
	v := o.service(s)
	return o.handler(v, o.metrics(v))
}

// Redis serves the store to Redis clients.
type Redis struct {
	server *redisapi.Server
	web    http.Handler
}

// NewRedis returns the Redis API of a replica whose state machine is a kv.Machine. Call Serve to accept clients, and
// Close to release it.
func NewRedis(s *server.Server, o Options) *Redis {
	v := o.service(s)
	m := o.metrics(v)
	r := &Redis{redisapi.New(v), o.handler(v, m)}
	m.Registry.MustRegister(r.server.Collector())
	return r
}

// Web returns the HTTP API of the same replica, as [New] does. Its metrics also cover Redis clients.
func (r *Redis) Web() http.Handler { return r.web }

// Serve accepts clients on l until Shutdown or Close, or until l fails. It closes l.
func (r *Redis) Serve(l net.Listener) error { return r.server.Serve(l) }

// Shutdown stops accepting clients, closes each connection once its commands are answered, and closes the rest a tenth
// of a second after ctx is done.
func (r *Redis) Shutdown(ctx context.Context) error { return r.server.Shutdown(ctx) }

// Close closes all connections, and returns when their goroutines have exited.
func (r *Redis) Close() error { return r.server.Close() }

// Changes keeps the latest 32 MiB of a machine's changes for watches. The state machine never waits for a watch.
type Changes struct{ feed *store.Changes }

// NewChanges observes a machine that has not been started yet. Pass the result in Options.
func NewChanges(m *kv.Machine) *Changes { return &Changes{store.NewChanges(m)} }

// Close ends all watches and refuses new ones. Call it before waiting for an HTTP server to drain.
func (c *Changes) Close() { c.feed.Close() }

// Changed implements kv.Observer.
func (c *Changes) Changed(change kv.Change) { c.feed.Changed(change) }

// SkipRange implements kv.RangeObserver.
func (c *Changes) SkipRange(r kv.KeyRange, keys int, bytes uint64) bool {
	return c.feed.SkipRange(r, keys, bytes)
}

// Applied implements kv.Observer.
func (c *Changes) Applied(index uint64) { c.feed.Applied(index) }

// Restored implements kv.Observer.
func (c *Changes) Restored(index uint64) { c.feed.Restored(index) }

// The JSON objects of the HTTP API. openapi.yaml describes their fields.
type (
	// Error is the body of every error response: its Code, a Message, and in Applied either "no" or "unknown".
	Error = node.Error
	// Status is the response to GET /v1/status.
	Status = node.Status
	// Member is a replica of the cluster: its ID, Kind, peer Address and Client address.
	Member = node.Member
)

// ClusterText formats a cluster ID as it appears in JSON and in the header Seaworthy-Cluster.
func ClusterText(id core.ClusterID) string { return node.ClusterText(id) }
