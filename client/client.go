// Package client is the Go client of the replicated key-value store that kvd serves.
//
//	c, err := client.New(client.Config{Addresses: []string{"10.0.0.1:8000", "10.0.0.2:8000", "10.0.0.3:8000"}})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	version, err := c.Put(ctx, "ship", []byte("Fram"))
//
// [Client.Get], [Client.Put], [Client.PutIf], [Client.Delete] and [Client.Increment] cover single keys. [Client.Do]
// executes any [kv.Command], including scans and transactions, and [Client.Watch] streams changes. Reads are
// linearizable, unless you ask [Client.Read] for less.
//
// # Retries
//
// The client fails over between replicas, and retries with backoff until it has an answer or the context is done. Give
// the context a deadline, or a call blocks for as long as the cluster is unavailable.
//
// A retry never applies a write twice. Each write carries a session and a serial number, by which the store detects
// duplicates. The client opens sessions as needed, one per concurrent write.
//
// # Errors
//
// If the error of a write matches [ErrUnknown], the write may or may not take effect. Any other error means that it had
// no effect and never will. Use errors.As for details:
//
//   - *[StatusError]: the store executed the command, and it failed, for example because the key does not exist or a
//     condition does not hold.
//   - *[Error]: a replica refused the request, for example because the token is wrong.
//
// A client stays with the cluster that it first reaches; see [ErrOtherCluster].
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/bearer"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Client is a client of one cluster. It is safe for concurrent use, and should be reused.
type Client struct {
	addresses []string
	scheme    string
	transport *bearer.Transport // of http
	http      *http.Client

	pin pin

	mu       sync.Mutex
	current  string               // the address to try first
	failed   map[string]time.Time // when each address last failed to answer
	working  map[string]bool      // the addresses whose latest request was answered
	sessions []session
}

// session is an open session, and the last serial used in it.
type session struct{ id, serial uint64 }

// An attempt times out after attemptTimeoutMin and moves to the next replica, because a process can hang without
// closing its connections. The timeout then doubles up to attemptTimeoutMax, because the request itself may be slow.
// After all addresses have failed, the client backs off.
const (
	attemptTimeoutMin = time.Second
	attemptTimeoutMax = 4 * time.Second
	backoffMin        = 20 * time.Millisecond
	backoffMax        = time.Second
)

// Config configures a [Client]. Only Addresses is required.
type Config struct {
	// Addresses are the client addresses of the replicas, as HOST:PORT. One is enough while that replica is up; list
	// all of them for failover. The client connects to no other address.
	Addresses []string
	// TLS enables HTTPS with this configuration. If it is nil, the client uses plain HTTP.
	TLS *tls.Config
	// Token is the bearer token, if the cluster requires one.
	Token string
	// Tokens replaces Token for a client that outlives a rotation. It is called for each request, from any goroutine,
	// and returns the current tokens. If a replica refuses one, the client tries the next.
	Tokens func() []string
	// Dial opens connections. The default is net.Dialer.DialContext.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// New returns a client. It does not connect until the first request, and fails only if Addresses is empty or malformed.
func New(config Config) (*Client, error) {
	addresses := slices.Clone(config.Addresses)
	if len(addresses) == 0 {
		return nil, errors.New("client: no address")
	}
	for _, a := range addresses {
		if u, err := url.Parse("http://" + a); err != nil || u.Host != a {
			return nil, fmt.Errorf("client: %q is not a valid address: want HOST:PORT", a)
		}
	}
	transport := &bearer.Transport{Tokens: config.Tokens, Transport: &http.Transport{MaxIdleConnsPerHost: 1024,
		IdleConnTimeout: time.Minute, TLSClientConfig: config.TLS, DialContext: config.Dial}}
	if tokens := []string{config.Token}; config.Tokens == nil {
		transport.Tokens = func() []string { return tokens }
	}
	c := &Client{addresses: addresses, current: addresses[0], scheme: "http://",
		failed: map[string]time.Time{}, working: map[string]bool{},
		transport: transport, http: &http.Client{CheckRedirect: keepMethod, Transport: transport}}
	if config.TLS != nil {
		c.scheme = "https://"
	}
	return c, nil
}

// Close closes the client's idle connections. The client remains usable.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// ErrUnknown means that the outcome of a write is unknown, typically because the context expired after the request was
// sent. The write may have taken effect, may take effect later, or may never do so, but it takes effect at most once.
// Any other error of a write means that it had no effect and never will.
var ErrUnknown = errors.New("client: outcome unknown")

// Error is a replica's error response. Code identifies the kind of error; kvserver/openapi.yaml lists the codes.
// Applied is "no" if this attempt had no effect, and otherwise "unknown". Leader is the leader's client address, if the
// replica names one.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Applied string `json:"applied"`
	Leader  string `json:"leader"`
	Oldest  uint64 `json:"oldest"` // with ErrCompacted: the oldest index that can still be watched
	Status  int    `json:"-"`      // the HTTP status code
}

// Error returns Message.
func (e *Error) Error() string { return e.Message }

// Is makes errors.Is match [ErrCompacted] if Code is "compacted".
func (e *Error) Is(target error) bool { return target == ErrCompacted && e.Code == "compacted" }

// retryable reports whether the same request may succeed later, or at another replica.
func (e *Error) retryable() bool {
	if e.Code == "quota_exceeded" {
		return false
	}
	return e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests
}

// Reply is the store's reply to a command. Check its Status, or call [Reply.Err], to see whether the command succeeded.
type Reply struct {
	kv.Reply
	// Index is the log index of the state that answered. For a write it is the index of the write's own entry.
	Index uint64
	// Repeatedly is set if an earlier attempt had an unknown outcome. That attempt may be the one that was applied, at
	// an index below Index.
	Repeatedly bool
	// Lives is a lower bound on the remaining time to live of the key that was read. It is set only if Deadline is.
	Lives time.Duration
}

// Do executes any command, and retries until it has a reply or ctx is done. A write runs in one of the client's
// sessions, unless the command names its own.
//
// A nil error means only that the store has replied. The command may still have failed; see [Reply.Err].
func (c *Client) Do(ctx context.Context, command *kv.Command) (Reply, error) {
	return c.DoFor(ctx, command, 0)
}

// DoFor is like [Client.Do], but gives the key a time to live as a duration rather than in ticks. The key lives for at
// least ttl. A ttl of zero leaves the command unchanged.
//
// DoFor returns [kv.ErrBadCommand] if ttl is negative, or if it is positive and the operation is not one of kv.OpPut,
// kv.OpPutIfAbsent, kv.OpCompareAndSet and kv.OpExpire.
func (c *Client) DoFor(ctx context.Context, command *kv.Command, ttl time.Duration) (Reply, error) {
	if err := command.Check(); err != nil {
		return Reply{}, err
	}
	path := commandPath
	if ttl != 0 {
		switch command.Op {
		case kv.OpPut, kv.OpPutIfAbsent, kv.OpCompareAndSet, kv.OpExpire:
			path += "?ttl=" + ttl.String()
		default:
			return Reply{}, kv.ErrBadCommand
		}
	}
	if ttl < 0 {
		return Reply{}, kv.ErrBadCommand
	}
	if command.ReadOnly() || command.Op == kv.OpRegister || command.Op == kv.OpPassTime {
		return c.command(ctx, path, command)
	}
	if command.Session != 0 {
		r, err := c.command(ctx, path, command)
		return r, unknownIf(r.Repeatedly, err)
	}
	for {
		s, err := c.acquireSession(ctx)
		if err != nil {
			return Reply{}, err
		}
		in := *command
		s.serial++
		in.Session, in.Serial = s.id, s.serial
		r, err := c.command(ctx, path, &in)
		switch {
		case err != nil:
			c.releaseSession(s) // safe: a delayed copy of this command will have an old serial
			return r, unknownIf(r.Repeatedly, err)
		case r.Status == kv.StatusSessionUnknown && r.Repeatedly:
			return r, fmt.Errorf("%w: the session has expired", ErrUnknown)
		case r.Status == kv.StatusSessionUnknown:
			continue // the session expired while it was idle
		}
		c.releaseSession(s)
		return r, nil
	}
}

// unknownIf wraps err in ErrUnknown if the write may have taken effect.
func unknownIf(uncertain bool, err error) error {
	if err != nil && uncertain {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}

// acquireSession returns an idle session, or opens a new one.
func (c *Client) acquireSession(ctx context.Context) (session, error) {
	c.mu.Lock()
	if n := len(c.sessions); n > 0 {
		s := c.sessions[n-1]
		c.sessions = c.sessions[:n-1]
		c.mu.Unlock()
		return s, nil
	}
	c.mu.Unlock()
	r, err := c.command(ctx, commandPath, &kv.Command{Op: kv.OpRegister})
	if err == nil {
		err = r.Err()
	}
	return session{id: r.Session}, err
}

func (c *Client) releaseSession(s session) {
	c.mu.Lock()
	c.sessions = append(c.sessions, s)
	c.mu.Unlock()
}

const commandPath = "/v1/command"

// command sends a command, with retries. After an error, Repeatedly reports whether the command may have taken effect.
func (c *Client) command(ctx context.Context, path string, command *kv.Command) (r Reply, err error) {
	a, err := c.call(ctx, 0, http.MethodPost, path, kv.AppendCommand(nil, command), true)
	if err == nil {
		err = kv.DecodeReply(a.body, &r.Reply)
		a.uncertain = a.uncertain || err != nil
	}
	r.Index, r.Repeatedly, r.Lives = a.index, a.uncertain, a.ttl
	return r, err
}

// Call sends any request of the HTTP API (kvserver/openapi.yaml), and returns the response body. path includes the
// query. An error response is returned as an *[Error].
//
// Call retries at all addresses until it has a response or ctx is done. It uses no session, so a request that may have
// taken effect is retried only if it is idempotent: a GET, a HEAD, or the removal of a member. For any other request,
// Call returns [ErrUnknown] in that case.
func (c *Client) Call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	// A PUT or DELETE of a key is not idempotent: a retry can undo another client's write, or fail its own condition.
	reads := method == http.MethodGet || method == http.MethodHead
	removes := method == http.MethodDelete && strings.HasPrefix(path, "/v1/members/") // ids are never reused
	a, err := c.call(ctx, 0, method, path, body, reads || removes)
	return a.body, unknownIf(a.uncertain && !reads, err)
}
