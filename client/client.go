// Package client is the Go client of the key-value store.
//
// It retries at other replicas after a failure, and still has each command applied at most once: every write goes
// through a session of the store (kv.Command), and the client opens one session for each concurrent write. A client
// stays with the cluster that it first reaches; see ErrOtherCluster.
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

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Client talks to a cluster. It may be used by many goroutines.
type Client struct {
	addresses     []string
	scheme        string
	authorization string
	http          *http.Client

	pin pin

	mu       sync.Mutex
	current  string               // where the next request is likely to succeed
	failed   map[string]time.Time // when an address last gave no answer
	sessions []session
}

// session is one that no command uses.
type session struct{ id, serial uint64 }

// Times of the client: a request that takes longer than tryMin is tried elsewhere, because a process may have stopped without its connections
// ending; each time it has twice as long, up to tryMax, because it may be the request that takes so long. Between two rounds of failures
// there is a pause.
const (
	tryMin   = time.Second
	tryMax   = 4 * time.Second
	pauseMin = 20 * time.Millisecond
	pauseMax = time.Second
)

// Config says how to reach a cluster.
type Config struct {
	// Addresses are those of its replicas for clients, such as "127.0.0.1:8001". One of them is enough as long as that
	// replica runs. The client connects to no others.
	Addresses []string
	// TLS is for clusters that use it; nil: without.
	TLS *tls.Config
	// Token is for clusters that ask for one.
	Token string
	// Dial connects to an address; nil: as net.Dialer does.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// New returns a client. It does not connect before the first request.
func New(config Config) (*Client, error) {
	addresses := slices.Clone(config.Addresses)
	if len(addresses) == 0 {
		return nil, errors.New("client: no address")
	}
	for _, a := range addresses {
		if u, err := url.Parse("http://" + a); err != nil || u.Host != a {
			return nil, fmt.Errorf("client: %q is no address: want HOST:PORT", a)
		}
	}
	c := &Client{addresses: addresses, current: addresses[0], failed: map[string]time.Time{}, scheme: "http://", http: &http.Client{
		CheckRedirect: keepMethod,
		Transport:     &http.Transport{MaxIdleConnsPerHost: 1024, IdleConnTimeout: time.Minute, TLSClientConfig: config.TLS, DialContext: config.Dial},
	}}
	if config.TLS != nil {
		c.scheme = "https://"
	}
	if config.Token != "" {
		c.authorization = "Bearer " + config.Token
	}
	return c, nil
}

// Close closes the client's idle connections. The client remains usable.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// ErrUnknown: a write may take effect, or have taken effect, at most once. All other errors of a write say that it has
// had no effect and never will.
var ErrUnknown = errors.New("client: outcome unknown")

// Error is what a replica says about a request that it does not carry out.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Applied string `json:"applied"`
	Leader  string `json:"leader"`
	Oldest  uint64 `json:"oldest"` // with ErrCompacted: the first entry whose changes are still there
	Status  int    `json:"-"`      // of HTTP
}

func (e *Error) Error() string { return e.Message }

// Is makes errors.Is find ErrCompacted.
func (e *Error) Is(target error) bool { return target == ErrCompacted && e.Code == "compacted" }

// passing reports whether the same request may succeed later, or elsewhere.
func (e *Error) passing() bool {
	return e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests
}

// Reply is the answer to a command.
type Reply struct {
	kv.Reply
	// Index is the last entry of the log in the state that has answered; for a write, its own entry. If it was sent
	// Repeatedly, an earlier copy may have been the one that was applied.
	Index      uint64
	Repeatedly bool
	// Lives is for how long at least the key lives that was read, if it has a Deadline.
	Lives time.Duration
}

// Do carries out a command, in a session of the client's unless it names one. It tries again until there is an answer, or until ctx ends. The
// reply may say that the command did not succeed: see kv.Status.
func (c *Client) Do(ctx context.Context, command *kv.Command) (Reply, error) {
	return c.DoFor(ctx, command, 0)
}

// DoFor is Do for a command with a TTL, which is given as a time and not in ticks. The key lives for ttl at least; 0: the command stays as
// it is. Any other command, and a ttl below zero, is a kv.ErrBadCommand.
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
		s, err := c.take(ctx)
		if err != nil {
			return Reply{}, err
		}
		in := *command
		s.serial++
		in.Session, in.Serial = s.id, s.serial
		r, err := c.command(ctx, path, &in)
		switch {
		case err != nil:
			c.put(s) // a copy that arrives later has an old serial
			return r, unknownIf(r.Repeatedly, err)
		case r.Status == kv.StatusSessionUnknown && r.Repeatedly:
			return r, fmt.Errorf("%w: the session has expired", ErrUnknown)
		case r.Status == kv.StatusSessionUnknown:
			continue // it has expired since the last command
		}
		c.put(s)
		return r, nil
	}
}

// unknownIf marks the error of a write that may have taken effect.
func unknownIf(doubt bool, err error) error {
	if err != nil && doubt {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}

// take returns a session that is free, or opens one.
func (c *Client) take(ctx context.Context) (session, error) {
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

func (c *Client) put(s session) {
	c.mu.Lock()
	c.sessions = append(c.sessions, s)
	c.mu.Unlock()
}

const commandPath = "/v1/command"

// command sends a command until there is an answer. After an error, Repeatedly says that it may have taken effect.
func (c *Client) command(ctx context.Context, path string, command *kv.Command) (r Reply, err error) {
	a, err := c.call(ctx, 0, http.MethodPost, path, kv.AppendCommand(nil, command), true)
	if err == nil {
		err = kv.DecodeReply(a.body, &r.Reply)
		a.doubt = a.doubt || err != nil
	}
	r.Index, r.Repeatedly, r.Lives = a.index, a.doubt, a.lives
	return r, err
}

// Call makes any request that a replica understands (openapi.yaml of package kvserver), and returns the body of the
// response. It retries at all addresses until there is one or ctx is done. A request that may have taken effect is
// repeated only if that is harmless, as for a read or the removal of a member; otherwise the error is ErrUnknown.
func (c *Client) Call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	// A second PUT or DELETE of a key is not harmless: it can undo another client's write, or fail its own condition.
	reads := method == http.MethodGet || method == http.MethodHead
	removes := method == http.MethodDelete && strings.HasPrefix(path, "/v1/members/") // ids are never reused
	a, err := c.call(ctx, 0, method, path, body, reads || removes)
	return a.body, unknownIf(a.doubt && !reads, err)
}
