package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// dialer is a peer that knows two alternatives to each configured address, and counts its completed rounds of dialing.
type dialer struct {
	peer
	rounds atomic.Int32
}

func (d *dialer) Addresses(_ core.ReplicaID, configured string) []string {
	return []string{configured, "alternative 1", "alternative 2"}
}

func (d *dialer) Report(e Event) {
	if e.Kind == Tried {
		d.rounds.Add(1)
	}
}

// dialNetwork connects replica 1, whose dialing is tested, with replica 2. An address that is not set never answers.
type dialNetwork struct {
	first  *dialer
	second *peer

	mu        sync.Mutex
	listening map[string]*peer // nil refuses connections
}

// startDialNetwork starts both transports in a synctest bubble. Neither has the other's address yet.
func startDialNetwork(t *testing.T) *dialNetwork {
	n := &dialNetwork{first: &dialer{peer: peer{id: 1}}, second: &peer{id: 2}}
	n.listening = map[string]*peer{"first": &n.first.peer}
	began := time.Now()
	start := func(p *peer, handler Handler) {
		p.inbound = make(chan net.Conn, 1)
		p.Transport = New(t.Context(), Config{Listener: p, QueueBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler),
			Uptime: func() time.Duration { return time.Since(began) }, Dial: n.dial}, handler)
		p.Start()
		t.Cleanup(p.Wait)
	}
	start(&n.first.peer, n.first)
	start(n.second, n.second)
	return n
}

func (n *dialNetwork) set(address string, p *peer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listening[address] = p
}

func (n *dialNetwork) dial(ctx context.Context, address string) (net.Conn, error) {
	n.mu.Lock()
	p, answers := n.listening[address]
	n.mu.Unlock()
	switch {
	case !answers:
		<-ctx.Done()
		return nil, ctx.Err()
	case p == nil:
		return nil, errors.New("connection refused")
	}
	here, there := net.Pipe()
	p.inbound <- there
	return here, nil
}

// configure gives replica 1 an address of replica 2.
func (n *dialNetwork) configure(address string) {
	n.first.SetAddresses([]core.Member{{ID: 2, Address: address}})
	synctest.Wait()
}

// startSecond has replica 2 listen at an address, and dial replica 1.
func (n *dialNetwork) startSecond(address string) {
	n.set(address, n.second)
	n.second.SetAddresses([]core.Member{{ID: 1, Address: "first"}})
	synctest.Wait()
}

// reconnectSecond has replica 2 replace its connection to replica 1.
func (n *dialNetwork) reconnectSecond() {
	_ = n.second.Link(1).Conn().Close()
	synctest.Wait()
}

// requireDialed fails unless replica 1 sends on a connection that it has dialed in its first round.
func (n *dialNetwork) requireDialed(t *testing.T) {
	t.Helper()
	synctest.Wait()
	link := n.first.Link(2)
	if c := link.Conn(); c == nil || c.accepted {
		t.Fatalf("replica 1 has not dialed replica 2; the link is %+v", link.Status())
	}
	if rounds := n.first.rounds.Load(); rounds != 1 {
		t.Errorf("%d rounds of dialing are reported, want 1", rounds)
	}
}

func TestRestartedPeerDoesNotWaitForItsFormerAddresses(t *testing.T) {
	t.Run("its address has refused", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startDialNetwork(t)
			n.set("second", nil)
			n.configure("second")
			n.startSecond("second")
			n.requireDialed(t)
		})
	})
	t.Run("its address has been silent", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startDialNetwork(t)
			n.configure("second")
			n.startSecond("second")
			time.Sleep(handshakeTimeout)
			n.requireDialed(t)
		})
	})
	t.Run("its address refuses once more", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startDialNetwork(t)
			n.set("second", nil)
			n.configure("second")
			n.startSecond("elsewhere")
			n.set("second", n.second)
			n.reconnectSecond()
			n.requireDialed(t)
		})
	})
}

func TestConnectionsOfThePeerDoNotDelayItsAlternativeAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDialNetwork(t)
		n.configure("second")
		n.startSecond("alternative 2")
		for range 2 * handshakeTimeout / time.Second {
			n.reconnectSecond()
			time.Sleep(time.Second)
		}
		n.requireDialed(t)
	})
}

// The founders of a cluster wait until a round is reported for each peer, so that they find an existing cluster.
func TestFailedRoundIsReportedOnceEveryAddressIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDialNetwork(t)
		n.set("second", nil)
		n.configure("second")
		n.startSecond("elsewhere")

		for i, want := range []int32{0, 1} {
			time.Sleep(handshakeTimeout)
			synctest.Wait()
			if rounds := n.first.rounds.Load(); rounds != want {
				t.Errorf("after %d alternatives, %d rounds are reported, want %d", i+1, rounds, want)
			}
		}
		if refused := n.first.Link(2).Status().Refused; refused != "connection refused" {
			t.Errorf("the link reports %q, want the error of the configured address", refused)
		}
	})
}
