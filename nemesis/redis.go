package nemesis

import (
	"bufio"
	"context"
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

// redisWork is what clients do that speak the protocol of Redis. Its replies have no versions and no places in the log, and a command whose reply
// was lost has taken effect or not. So each key is judged by itself, over all orders, and lives for so few commands that this can be decided.
type redisWork struct {
	pause  time.Duration // between two commands of a client, on average
	start  time.Time
	suffix string // of its keys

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
	redisLife    = 100 // commands with one key
)

// run has the clients work until stop is closed.
func (w *redisWork) run(ctx context.Context, addresses []string, stop <-chan struct{}) {
	w.start = time.Now()
	var all sync.WaitGroup
	for i := range redisClients {
		all.Go(func() {
			c := redisClient{addresses: addresses}
			defer c.hangUp()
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

// one sets a key to a value that nobody else sets, or reads it.
func (w *redisWork) one(c *redisClient, client int, value string) {
	key := w.key()
	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	command := "GET " + key.name
	if rand.IntN(2) == 0 {
		call = linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: value}
		command = "SET " + key.name + " " + value
	}
	id := key.history.Call(client, uint64(time.Since(w.start)), call.Input())
	reply, there, err := c.do(command)
	now := uint64(time.Since(w.start))
	switch {
	case err != nil:
		key.history.GiveUp(id, now)
	case call.Op == linearizability.RegisterRead:
		key.history.Return(id, now, linearizability.Found(reply, there))
	default:
		key.history.Return(id, now, linearizability.Done(true))
	}
}

// key returns one of those that are in use.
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

// judge returns the first key whose replies cannot come from one value that is set and read, and what is wrong with them.
func (w *redisWork) judge() (redisKey, error) {
	checker := linearizability.NewChecker(linearizability.Register{})
	for _, k := range w.keys {
		r, err := checker.Whole(k.history, linearizability.WholeStepsMax)
		switch {
		case err != nil:
			return k, err
		case r.Verdict == linearizability.Unknown:
			return k, fmt.Errorf("%s: whether the replies are right cannot be decided", k.name)
		case r.Verdict != linearizability.Ok:
			return k, fmt.Errorf("%s: the replies to clients of Redis are not linearizable", k.name)
		}
	}
	return redisKey{}, nil
}

// redisClient is one client, with a connection to any replica.
type redisClient struct {
	addresses []string
	conn      net.Conn // nil: none
	in        *bufio.Reader
}

// patience is how long a client waits for a reply before it hangs up.
const patience = 5 * time.Second

func (c *redisClient) connect(ctx context.Context) (err error) {
	if c.conn != nil {
		return nil
	}
	if c.conn, err = careless(ctx, "tcp", c.addresses[rand.IntN(len(c.addresses))]); err == nil {
		c.in = bufio.NewReader(c.conn)
	}
	return err
}

func (c *redisClient) hangUp() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.conn = nil
}

// do returns the reply to a command, and whether there is one. After an error it may have taken effect.
func (c *redisClient) do(command string) (reply string, there bool, err error) {
	defer func() {
		if err != nil {
			c.hangUp()
		}
	}()
	if err := c.conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", false, err
	}
	if _, err := fmt.Fprintf(c.conn, "%s\r\n", command); err != nil {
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
	case strings.HasPrefix(line, "+"):
		return line[1:], true, nil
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

// lostEvery is of how many arrivals at a client one is lost.
const lostEvery = 500

// careless connects to a replica as through a balancer that loses a connection now and then: the request gets there, and the answer does not come.
func careless(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &carelessConn{c}, nil
}

type carelessConn struct{ net.Conn }

func (c *carelessConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && rand.IntN(lostEvery) == 0 {
		_ = c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}
