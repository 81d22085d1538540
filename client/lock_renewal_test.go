package client_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// virtualStore serves commands in a synctest bubble. A tick is a millisecond, and keys get no slack.
type virtualStore struct {
	began time.Time

	mu      sync.Mutex
	machine *kv.Machine
	down    bool          // commands are refused
	mute    bool          // commands are applied, and their replies are lost
	delay   time.Duration // of the next reply to a compare-and-set
}

func inBubble(t *testing.T, test func(*testing.T, *virtualStore, *client.Client)) {
	synctest.Test(t, func(t *testing.T) {
		s := &virtualStore{began: time.Now(), machine: kv.New(kv.DefaultLimits())}
		network := streams.New(streams.Options{})
		web, host := &http.Server{Handler: s}, network.NewHost(1, "client")
		listener := network.NewHost(0, "store").Listen("10.0.0.1:8000")
		go func() { _ = web.Serve(listener) }()
		c, err := client.New(client.Config{Addresses: []string{"10.0.0.1:8000"},
			Dial: func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }})
		if err != nil {
			t.Fatal(err)
		}
		defer time.Sleep(time.Minute) // for the connections to end
		defer web.Close()
		defer c.Close()
		test(t, s, c)
	})
}

func (s *virtualStore) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *virtualStore) apply(c *kv.Command) []byte {
	return s.machine.Apply(s.machine.Index()+1, uint64(time.Since(s.began).Milliseconds()), kv.AppendCommand(nil, c), nil)
}

func (s *virtualStore) exists(key string) bool {
	var r kv.Reply
	s.set(func() { _ = kv.DecodeReply(s.apply(&kv.Command{Op: kv.OpGet, Key: []byte(key)}), &r) })
	return r.Status == kv.StatusOK
}

func (s *virtualStore) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	var c kv.Command
	body, _ := io.ReadAll(q.Body)
	_ = kv.DecodeCommand(body, &c)
	ttl, _ := time.ParseDuration(q.URL.Query().Get("ttl"))
	c.TTL = uint64(ttl.Milliseconds())
	var reply []byte
	var delay time.Duration
	s.set(func() {
		if !s.down {
			reply = s.apply(&c)
		}
		if s.mute {
			reply = nil
		}
		if c.Op == kv.OpCompareAndSet {
			delay, s.delay = s.delay, 0
		}
	})
	time.Sleep(delay)
	if reply == nil {
		w.WriteHeader(http.StatusBadGateway)
	}
	_, _ = w.Write(reply)
}

func mustLock(t *testing.T, c *client.Client, ttl time.Duration) *client.Lock {
	t.Helper()
	l, err := c.TryLock(t.Context(), "helm", client.LockOptions{TTL: ttl})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLockIsRenewedThroughOutages(t *testing.T) {
	inBubble(t, func(t *testing.T, s *virtualStore, c *client.Client) {
		const ttl = 30 * time.Second
		l := mustLock(t, c, ttl)
		token := l.Token()
		for i := range 12 { // outages that begin at different points of the renewal interval
			s.set(func() { s.down, s.mute = i%2 == 0, i%2 == 1 })
			time.Sleep(ttl * 2 / 5)
			s.set(func() { s.down, s.mute = false, false })
			time.Sleep(ttl/3 + time.Duration(i)*time.Second)
		}
		if err := l.Context().Err(); err != nil || !s.exists("helm") || l.Token() != token {
			t.Errorf("the lock was not kept: %v", context.Cause(l.Context()))
		}
		for range 2 {
			if err := l.Unlock(t.Context()); err != nil || s.exists("helm") || l.Context().Err() == nil {
				t.Errorf("Unlock: %v", err)
			}
		}
	})
}

// The deadline counts from when a write was sent, however late its reply arrives.
func TestLockContextEndsBeforeTheKeyExpires(t *testing.T) {
	const ttl = time.Second
	for _, delay := range []time.Duration{0, ttl * 3 / 10, ttl * 9 / 10} {
		for _, kept := range []time.Duration{0, ttl * 7 / 10, 3 * ttl} {
			inBubble(t, func(t *testing.T, s *virtualStore, c *client.Client) {
				s.set(func() { s.delay = delay })
				l := mustLock(t, c, ttl)
				if l.Context().Err() != nil {
					t.Fatalf("delay %v: the lock was lost before it was returned", delay)
				}
				s.set(func() { s.delay = ttl * 3 / 10 })
				time.Sleep(kept)
				s.set(func() { s.down = true })
				<-l.Context().Done()
				time.Sleep(ttl/5 - 2*time.Millisecond)
				if !s.exists("helm") || !errors.Is(context.Cause(l.Context()), client.ErrLockLost) {
					t.Errorf("delay %v, kept %v: the context has ended too late, with %v", delay, kept, context.Cause(l.Context()))
				}
				s.set(func() { s.down = false })
				time.Sleep(ttl)
				next := mustLock(t, c, ttl)
				if err := l.Unlock(t.Context()); !errors.Is(err, client.ErrLockLost) || !s.exists("helm") {
					t.Errorf("Unlock of a lost lock: %v", err)
				}
				if err := next.Unlock(t.Context()); err != nil || next.Token() <= l.Token() {
					t.Errorf("token %d after %d: %v", next.Token(), l.Token(), err)
				}
			})
		}
	}
}

func TestLockNoticesThatItsKeyWasTaken(t *testing.T) {
	for _, op := range []kv.Op{kv.OpDelete, kv.OpPut} {
		for _, wait := range []time.Duration{0, 4 * time.Second} { // noticed by Unlock, or by a renewal
			inBubble(t, func(t *testing.T, s *virtualStore, c *client.Client) {
				l := mustLock(t, c, 0)
				s.set(func() { s.apply(&kv.Command{Op: op, Key: []byte("helm")}) })
				time.Sleep(wait)
				if (l.Context().Err() != nil) != (wait > 0) {
					t.Errorf("%v, after %v: the context has the error %v", op, wait, l.Context().Err())
				}
				if err := l.Unlock(t.Context()); !errors.Is(err, client.ErrLockLost) || s.exists("helm") != (op == kv.OpPut) {
					t.Errorf("%v, after %v: Unlock: %v", op, wait, err)
				}
			})
		}
	}
}

func TestLockReportsAnUnknownOutcome(t *testing.T) {
	inBubble(t, func(t *testing.T, s *virtualStore, c *client.Client) {
		_, _ = c.Put(t.Context(), "session", nil)
		s.set(func() { s.mute = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Lock(ctx, "helm", client.LockOptions{}); !errors.Is(err, client.ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
		s.set(func() { s.mute = false })
		time.Sleep(2 * time.Second)
		if s.exists("helm") {
			t.Error("the abandoned lock still blocks the others")
		}
	})
}

func TestCampaignContinuesAfterALoss(t *testing.T) {
	inBubble(t, func(t *testing.T, s *virtualStore, c *client.Client) {
		var tokens []uint64
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := c.Campaign(ctx, "helm", client.LockOptions{}, func(ctx context.Context, l *client.Lock) error {
			tokens = append(tokens, l.Token())
			switch len(tokens) {
			case 2: // only the release notices this loss
				s.set(func() { s.apply(&kv.Command{Op: kv.OpDelete, Key: []byte("helm")}) })
				return nil
			case 3:
				<-ctx.Done()
				return ctx.Err()
			}
			s.set(func() { s.down = true })
			<-ctx.Done()
			s.set(func() { s.down = false })
			return ctx.Err()
		})
		if err != context.DeadlineExceeded || len(tokens) != 3 || tokens[1] <= tokens[0] || s.exists("helm") {
			t.Errorf("tokens %v: %v", tokens, err)
		}
	})
}
