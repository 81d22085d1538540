package nemesis

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// redisWork runs Redis clients. Their replies carry no versions or indexes, and a command whose reply is lost may or
// may not have taken effect. Each key is therefore checked by a search over all orders, and is used for few enough
// commands to keep that search feasible.
type redisWork struct {
	pause  time.Duration // between two commands of a client, on average
	start  time.Time
	suffix string // of its keys

	credentials *credentials // nil without TLS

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
			c := redisClient{addresses: addresses, credentials: w.credentials}
			defer c.disconnect()
			for k := 0; ; k++ {
				select {
				case <-stop:
					return
				case <-ctx.Done():
					return
				case <-time.After(rand.N(2 * w.pause)):
				}
				if c.connect(ctx) == nil {
					w.one(&c, i, fmt.Sprintf("%d-of-%d", k, i))
				}
			}
		})
	}
	all.Wait()
}

// one reads a key, or sets it to a unique value.
func (w *redisWork) one(c *redisClient, client int, value string) {
	key := w.key()
	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	command := []string{"GET", key.name}
	if rand.IntN(2) == 0 {
		call = linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: value}
		command = []string{"SET", key.name, value}
	}
	id := key.history.Call(client, uint64(time.Since(w.start)), call.Input())
	reply, exists, err := c.do(command...)
	now := uint64(time.Since(w.start))
	switch {
	case err != nil:
		key.history.GiveUp(id, now)
	case call.Op == linearizability.RegisterRead:
		key.history.Return(id, now, linearizability.Found(reply, exists))
	default:
		key.history.Return(id, now, linearizability.Done(true))
	}
}

// key returns one of the keys in use.
func (w *redisWork) key() redisKey {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := len(w.keys) - 1 - rand.IntN(redisKeys)
	if i < 0 || w.keys[i].history.Len() >= redisLife {
		i = len(w.keys)
		w.keys = append(w.keys, redisKey{fmt.Sprintf("redis-%d%s", i, w.suffix), new(linearizability.History)})
	}
	return w.keys[i]
}

// check returns the first key whose history is not that of a linearizable register, and an error that says so.
func (w *redisWork) check() (redisKey, error) {
	checker := linearizability.NewChecker(linearizability.Register{})
	for _, k := range w.keys {
		r, err := checker.Whole(k.history, linearizability.WholeStepsMax)
		switch {
		case err != nil:
			return k, err
		case r.Verdict == linearizability.Unknown:
			return k, fmt.Errorf("%s: the linearizability check has exceeded its budget", k.name)
		case r.Verdict != linearizability.Ok:
			return k, fmt.Errorf("%s: the replies to Redis clients are not linearizable", k.name)
		}
	}
	return redisKey{}, nil
}

// redisClient is one client, connected to a random replica.
type redisClient struct {
	addresses   []string
	credentials *credentials // nil without TLS
	conn        net.Conn     // nil while disconnected
	in          *bufio.Reader
}

// redisTimeout is how long a client waits for a reply before it disconnects.
const redisTimeout = 5 * time.Second

func (c *redisClient) connect(ctx context.Context) error {
	if c.conn != nil {
		return nil
	}
	var token string
	if c.credentials != nil {
		token, _ = c.credentials.current()
	}
	return c.connectWith(ctx, token)
}

// connectWith connects and, if the cluster uses TLS, authenticates.
func (c *redisClient) connectWith(ctx context.Context, token string) (err error) {
	if c.conn, err = lossyDial(ctx, "tcp", c.addresses[rand.IntN(len(c.addresses))]); err != nil {
		return err
	}
	if c.credentials != nil {
		c.conn = tls.Client(c.conn, c.credentials.clientTLS())
	}
	if c.in = bufio.NewReader(c.conn); c.credentials != nil {
		_, _, err = c.do("AUTH", token)
	}
	return err
}

func (c *redisClient) disconnect() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.conn = nil
}

// do sends a command, and returns its reply; exists is false for a null reply. A status or an integer keeps its type
// byte. After an error the command may have taken effect.
func (c *redisClient) do(words ...string) (reply string, exists bool, err error) {
	defer func() {
		if err != nil {
			c.disconnect()
		}
	}()
	if err := c.conn.SetDeadline(time.Now().Add(redisTimeout)); err != nil {
		return "", false, err
	}
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := c.conn.Write(command); err != nil {
		return "", false, err
	}
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "", false, err
	}
	line = strings.TrimSpace(line)
	switch n := 0; {
	case line == "$-1":
		return "", false, nil
	case strings.HasPrefix(line, "+"), strings.HasPrefix(line, ":"):
		return line, true, nil
	case strings.HasPrefix(line, "$"):
		if _, err := fmt.Sscan(line[1:], &n); err != nil {
			return "", false, err
		}
		value := make([]byte, n+2)
		_, err := io.ReadFull(c.in, value)
		return string(value[:n]), true, err
	}
	return "", false, errors.New(line)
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
