package nemesis

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// redisWork runs Redis clients. Their replies carry no versions or indexes, and a command whose reply is lost may or
// may not have taken effect. Each key is therefore checked by a search over all orders, and is used for few enough
// commands to keep that search feasible.
type redisWork struct {
	pause time.Duration // between two commands of a client, on average
	start time.Time

	mu   sync.Mutex
	keys []redisKey // the last ones are in use
}

type redisKey struct {
	name    string
	history *linearizability.History
}

const (
	redisClients = 4
	redisKeys    = 2   // in use at a time
	redisLife    = 100 // commands per key
)

// run runs the clients until stop is closed.
func (w *redisWork) run(ctx context.Context, addresses []string, stop <-chan struct{}) {
	w.start = time.Now()
	var all sync.WaitGroup
	for i := range redisClients {
		all.Go(func() {
			c := newRedisClient(ctx, addresses)
			defer c.Close()
			for k := 0; ; k++ {
				select {
				case <-stop:
					return
				case <-ctx.Done():
					return
				case <-time.After(rand.N(2 * w.pause)):
				}
				if c.Connected() || c.Connect() == nil {
					w.one(c, i, fmt.Sprintf("%d-of-%d", k, i))
				}
			}
		})
	}
	all.Wait()
}

// one reads a key, or sets it to a unique value.
func (w *redisWork) one(c *respclient.Conn, client int, value string) {
	key := w.key()
	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	command := []string{"GET", key.name}
	if rand.IntN(2) == 0 {
		call = linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: value}
		command = []string{"SET", key.name, value}
	}
	id := key.history.Call(client, uint64(time.Since(w.start)), call.Input())
	reply := c.Call(command...)
	now := uint64(time.Since(w.start))
	found, isValue := strings.CutPrefix(reply, "$")
	switch outcome, _ := caller.OfRedis(reply); {
	case isValue && call.Op == linearizability.RegisterRead:
		key.history.Return(id, now, linearizability.Found(found, reply != respclient.Nil))
	case outcome == caller.Acknowledged:
		key.history.Return(id, now, linearizability.Done(true))
	case outcome == caller.Refused:
		key.history.Refuse(id, now)
		c.Close() // the next connection may reach another replica
	default:
		key.history.GiveUp(id, now)
		c.Close()
	}
}

// key returns one of the keys in use.
func (w *redisWork) key() redisKey {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := len(w.keys) - 1 - rand.IntN(redisKeys)
	if i < 0 || w.keys[i].history.Len() >= redisLife {
		i = len(w.keys)
		w.keys = append(w.keys, redisKey{fmt.Sprintf("redis-%d", i), new(linearizability.History)})
	}
	return w.keys[i]
}

// check returns the first key whose history is not that of a linearizable register, and an error that says so.
func (w *redisWork) check() (redisKey, error) {
	checker := linearizability.NewChecker(linearizability.Register{})
	for _, k := range w.keys {
		r, err := checker.Check(k.history, linearizability.WholeStepsMax)
		switch {
		case err != nil:
			return k, err
		case r.Verdict == linearizability.Unknown:
			return k, fmt.Errorf("%s: the linearizability check has stalled at operation %d", k.name, r.Stalled)
		case r.Verdict != linearizability.Ok:
			return k, fmt.Errorf("%s: the replies to Redis clients are %s", k.name, r.Violation.Text)
		}
	}
	return redisKey{}, nil
}

// redisTimeout is how long a client waits for a reply before it disconnects.
const redisTimeout = 5 * time.Second

// newRedisClient returns a client that connects to a random replica.
func newRedisClient(ctx context.Context, addresses []string) *respclient.Conn {
	return &respclient.Conn{Timeout: func() time.Duration { return redisTimeout }, Dial: func() (net.Conn, error) {
		return lossyDial(ctx, "tcp", addresses[rand.IntN(len(addresses))])
	}}
}

// One read in lostEvery loses the connection.
const lostEvery = 500

// lossyDial returns a connection that sometimes breaks after a request has arrived and before its reply is read, as
// behind a flaky load balancer.
func lossyDial(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &lossyConn{c}, nil
}

type lossyConn struct{ net.Conn }

func (c *lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && rand.IntN(lostEvery) == 0 {
		_ = c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}
