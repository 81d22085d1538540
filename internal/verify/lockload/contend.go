package lockload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/verify/respclient"
)

// KeyPrefix begins every key of this workload.
const KeyPrefix = "lock:"

// Contest is the contention for the two locks of one cluster history.
type Contest struct {
	Name string // distinguishes the keys of contests
	TTL  time.Duration
	// NewClient returns a client that connects with dial, which wraps Dial.
	NewClient func(dial DialFunc) (*client.Client, error)
	Dial      DialFunc
	NewRedis  func() *respclient.Conn
	// Now is the clock of the holds.
	Now func() time.Duration
	// Pause waits between two attempts of a client, and reports whether the client continues.
	Pause func(context.Context) bool
	// Valid, if set, reports whether an answer that arrives now still belongs to this history.
	Valid func() bool

	Native, Redis Ledger
	// Lost counts the native locks whose context ended before they were released.
	Lost atomic.Int64
}

// DialFunc is the type of client.Config.Dial.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// contenders is the number of clients of each lock.
const contenders = 3

// Run runs the clients until ctx is done. It fails only if a client cannot be created.
func (c *Contest) Run(ctx context.Context) error {
	var all sync.WaitGroup
	failed := make([]error, contenders)
	for i := range contenders {
		all.Go(func() { failed[i] = c.contendNatively(ctx, fmt.Sprint("Go client ", i)) })
		all.Go(func() { c.contendThroughRedis(ctx, fmt.Sprint("Redis client ", i), i > 0) })
	}
	all.Wait()
	return errors.Join(failed...)
}

// Check checks both ledgers. Native tokens must exceed floor, and the highest one is returned.
func (c *Contest) Check(floor uint64) (highest uint64, err error) {
	highest, err = c.Native.Check(floor)
	_, redis := c.Redis.Check(0) // its counter is a key, which a restore sets back
	return highest, errors.Join(err, redis)
}

func (c *Contest) valid() bool { return c.Valid == nil || c.Valid() }

// holdTime draws how long a client keeps a lock: usually briefly, and sometimes beyond the TTL.
func (c *Contest) holdTime() time.Duration {
	if rand.IntN(8) == 0 {
		return c.TTL * 3 / 2
	}
	return rand.N(c.TTL / 10)
}

func (c *Contest) contendNatively(ctx context.Context, name string) error {
	link := &link{dial: c.Dial}
	cl, err := c.NewClient(link.Dial)
	if err != nil {
		return err
	}
	defer cl.Close()
	for ; c.Pause(ctx); link.heal() {
		waiting, cancel := context.WithTimeout(ctx, rand.N(4*c.TTL))
		l, err := cl.Lock(waiting, KeyPrefix+c.Name+":native", client.LockOptions{TTL: c.TTL})
		if cancel(); err != nil {
			continue
		}
		h := Hold{Client: name, Token: l.Token(), From: c.Now(), Until: -1}
		valid := c.valid()
		switch rand.IntN(3) { // a long hold then loses the lock, while the others wait for it
		case 0:
			link.cut.Store(true)
		case 1:
			link.lag.Store(int64(c.TTL * 2 / 5))
		}
		for end := h.From + c.holdTime(); ; time.Sleep(min(c.TTL/50, end-h.Until)) {
			now := c.Now() // before the check, in case the process is paused between them
			if l.Context().Err() != nil {
				c.Lost.Add(1)
				break
			}
			if h.Until = now; now >= end || ctx.Err() != nil {
				break
			}
		}
		if valid {
			c.Native.Add(h)
		}
		link.heal()
		releasing, cancel := context.WithTimeout(ctx, c.TTL)
		_ = l.Unlock(releasing) // otherwise the lock expires
		cancel()
	}
	return nil
}

// link is a client's access to the network, which can be cut.
type link struct {
	dial DialFunc
	cut  atomic.Bool
	lag  atomic.Int64 // if set, the next answer is that late, and the last before a cut
}

func (l *link) heal() {
	l.lag.Store(0)
	l.cut.Store(false)
}

var errCut = errors.New("lockload: this client is partitioned")

func (l *link) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if l.cut.Load() {
		return nil, errCut
	}
	conn, err := l.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return linkConn{conn, l}, nil
}

type linkConn struct {
	net.Conn
	link *link
}

func (c linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if lag := c.link.lag.Swap(0); lag > 0 {
		c.link.cut.Store(true)
		time.Sleep(time.Duration(lag))
	}
	return n, err
}

func (c linkConn) Write(b []byte) (int, error) {
	if c.link.cut.Load() {
		return 0, errCut
	}
	return c.Conn.Write(b)
}

// The scripts of a Redis lock with a fencing token.
const (
	acquireScript = `if redis.call("SET", KEYS[1], ARGV[1], "NX", "PX", ARGV[2]) then return redis.call("INCR", KEYS[2]) end return 0`
	releaseScript = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`
)

// contendThroughRedis locks as Redis libraries do, with scripts or with SET NX and DELEX. It does not renew, so a long
// hold ends with the release of a lock that is no longer the client's.
func (c *Contest) contendThroughRedis(ctx context.Context, name string, scripts bool) {
	redis := c.NewRedis()
	defer redis.Close()
	key, millis := KeyPrefix+c.Name+":redis", fmt.Sprint(c.TTL.Milliseconds())
	for c.Pause(ctx) {
		owner := fmt.Sprintf("%016x", rand.Uint64())
		acquire, release := []string{"SET", key, owner, "NX", "PX", millis}, []string{"DELEX", key, "IFEQ", owner}
		if scripts {
			acquire = []string{"EVAL", acquireScript, "2", key, key + ":token", owner, millis}
			release = []string{"EVAL", releaseScript, "1", key, owner}
		}
		sent := c.Now()
		reply := redis.Call(acquire...)
		h, valid := Hold{Client: name, From: c.Now()}, c.valid()
		if token, ok := strings.CutPrefix(reply, ":"); ok {
			_, _ = fmt.Sscan(token, &h.Token) // zero means that the lock is taken
		}
		if h.Token == 0 && reply != "+OK" {
			continue
		}
		select {
		case <-ctx.Done():
		case <-time.After(c.holdTime()):
		}
		if h.Until = min(c.Now(), sent+c.TTL-c.TTL/20); valid { // the margin is for clock drift and failovers
			c.Redis.Add(h)
		}
		redis.Call(release...) // otherwise the lock expires
	}
}
