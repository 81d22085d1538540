// Package streams is an in-memory network of byte streams for a testing/synctest bubble. Like TCP, a stream never
// loses or reorders bytes. It can delay them, stall, be reset or become half-open. A [Port] has datagrams instead.
package streams

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A Site is a machine, numbered from 0. Faults apply to the paths between sites.
type Site int

type path struct{ from, to Site }

// siteFaults are the faults in effect at a site.
type siteFaults struct {
	off                bool
	slow               int // bytes per second, or zero
	delay              time.Duration
	garbled, exhausted int
}

// Options describes the network when no fault is in effect.
type Options struct {
	Seed uint64
	// Delay is the mean one-way latency.
	Delay time.Duration
	// BufferBytes is the amount of unread data at which writes block. Zero means that they never do.
	BufferBytes int
	// Tap may be nil.
	Tap Tap
	// Fails, if not nil, decides whether a call fails: a dial, an accept, a read, a write or the setting of a deadline. The
	// last three also reset their connection.
	Fails func() bool
}

// Network connects hosts. All methods of this package are safe for concurrent use.
type Network struct {
	options Options

	mu          sync.Mutex
	random      *rand.Rand
	listeners   map[string]*Listener
	sites       map[string]Site // of the addresses that respond, if only with a refusal
	conns       []*Conn         // the open ends, oldest first
	routes      map[string]Site // by IP address
	cut         map[path]int    // without zeros
	faults      []*siteFaults
	garbledPort string
	ports       []*Port // the open ones
	lossPercent int
	healed      signal
	hash        uint64
	writes      uint64
}

// New returns a network without hosts.
func New(o Options) *Network {
	return &Network{options: o, random: rand.New(rand.NewPCG(o.Seed, 1)), listeners: map[string]*Listener{}, sites: map[string]Site{},
		routes: map[string]Site{}, cut: map[path]int{}}
}

func (n *Network) fails() bool { return n.options.Fails != nil && n.options.Fails() }

func (n *Network) at(s Site) *siteFaults {
	for int(s) >= len(n.faults) {
		n.faults = append(n.faults, new(siteFaults))
	}
	return n.faults[s]
}

// Route places all ports of an IP address at a site, so that those without a listener refuse connections.
func (n *Network) Route(ip string, s Site) { n.change(func() { n.routes[ip] = s }) }

// Traffic returns the number of writes so far, and a hash of their times and bytes.
func (n *Network) Traffic() (writes, hash uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writes, n.hash
}

func (n *Network) record(from, to Site, b []byte) {
	n.writes++
	n.hash = digest.Bytes(digest.Word(n.hash, uint64(time.Now().UnixNano())<<8^uint64(from<<4|to)), b)
}

// latency draws a one-way delay, with a long tail.
func (n *Network) latency() time.Duration {
	d := n.options.Delay/2 + time.Duration(n.random.Int64N(int64(n.options.Delay)+1))
	if n.random.IntN(200) == 0 {
		d *= 10
	}
	return d + 1
}

// Cut holds back everything from one site to another, until heal is called.
func (n *Network) Cut(from, to Site) (heal func()) {
	n.change(func() { n.cut[path{from, to}]++ })
	return func() {
		n.change(func() {
			n.cut[path{from, to}]--
			if n.cut[path{from, to}] == 0 {
				delete(n.cut, path{from, to})
			}
		})
	}
}

// Throttle limits each stream from and to a site to a rate in bytes per second. Zero removes the limit.
func (n *Network) Throttle(s Site, rate int) {
	n.change(func() {
		n.at(s).slow = rate
		for _, c := range n.conns {
			if rate == 0 && (c.host.site == s || c.peer.host.site == s) {
				c.in.flush()
			}
		}
	})
}

// Delay adds to the latency of everything that a site sends or receives. Zero removes the addition.
func (n *Network) Delay(s Site, d time.Duration) { n.change(func() { n.at(s).delay = d }) }

// BlackHole makes all of a site's connections drop everything from now on, as after a firewall has lost its state.
func (n *Network) BlackHole(s Site) {
	n.change(func() {
		for _, c := range n.conns {
			if c.host.site == s {
				c.in.muted, c.out.muted = true, true
			}
		}
	})
}

// Abandon makes an address unreachable: connection attempts hang instead of being refused.
func (n *Network) Abandon(address string) { n.change(func() { delete(n.sites, address) }) }

// change calls f under the lock, and wakes whatever may have been waiting for it.
func (n *Network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	n.healed.broadcast()
	for _, c := range n.conns {
		c.in.changed.broadcast()
	}
}

// Reset breaks about half of a site's connections. Each loses a random part of the data in flight.
func (n *Network) Reset(s Site) {
	n.change(func() {
		for _, c := range n.conns {
			if c.host.site == s && n.random.IntN(2) == 0 {
				c.sever()
			}
		}
	})
}

// Mute makes about half of a site's connections silently drop what the site sends, as a faulty middlebox does. Requests
// still arrive, but their answers are lost. restore resets those connections.
func (n *Network) Mute(s Site) (restore func()) {
	var muted []*Conn
	n.change(func() {
		for _, c := range n.conns {
			if c.host.site == s && n.random.IntN(2) == 0 {
				c.out.muted, muted = true, append(muted, c)
			}
		}
	})
	return func() {
		n.change(func() {
			for _, c := range muted {
				c.sever()
			}
		})
	}
}

// ExpireHalfOpen resets the connections whose other end has vanished or cannot be heard, as TCP keepalive eventually does.
func (n *Network) ExpireHalfOpen() {
	n.change(func() {
		for _, c := range n.conns {
			if c.peer.vanished || c.in.muted {
				c.sever()
			}
		}
	})
}

// Host is one process's access to the network.
type Host struct {
	// Label is for the caller's use; see Conn.PeerLabel.
	Label string
	// Sockets gives the host's connections a write that does not wait. Set it before the first connection.
	Sockets bool

	n         *Network
	site      Site
	dead      bool
	listeners []*Listener
}

// NewHost starts a process at a site, and powers the site on.
func (n *Network) NewHost(s Site, label string) *Host {
	n.change(func() { n.at(s).off = false })
	return &Host{Label: label, n: n, site: s}
}

// Kill ends the process. Its connections are closed or, after a power loss, left half-open.
func (h *Host) Kill(powerLoss bool) {
	n := h.n
	n.change(func() {
		if h.dead {
			return
		}
		h.dead, n.at(h.site).off = true, powerLoss
		for _, c := range n.conns {
			if c.host == h {
				c.vanished = powerLoss
			}
		}
		for _, l := range h.listeners {
			l.stop()
		}
		for _, p := range slices.Clone(n.ports) {
			if p.host == h {
				p.close()
			}
		}
		for _, c := range slices.Clone(n.conns) {
			if c.host == h {
				c.close()
			}
		}
	})
}

// NetworkMutex returns the lock of the whole network, so that its holder can be spared from pauses.
func (h *Host) NetworkMutex() *sync.Mutex { return &h.n.mu }

// Open returns the number of connections that the process has accepted or dialed, and not closed.
func (h *Host) Open() (conns int) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	for _, c := range h.n.conns {
		if c.host == h {
			conns++
		}
	}
	return conns
}

// Listen accepts connections at an address, which it takes over from any other listener.
func (h *Host) Listen(address string) *Listener {
	l := &Listener{host: h, address: address}
	h.n.change(func() {
		l.closed = h.dead
		if !h.dead {
			h.n.listeners[address], h.n.sites[address], h.listeners = l, h.site, append(h.listeners, l)
		}
	})
	return l
}

// Listening reports whether the process listens at an address.
func (h *Host) Listening(address string) bool {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	l := h.n.listeners[address]
	return l != nil && l.host == h
}

// HasListened reports whether the process has ever listened at any address.
func (h *Host) HasListened() bool {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	return len(h.listeners) > 0
}

// dialTimeout is how long the operating system tries to connect.
const dialTimeout = 2 * time.Minute

// Dial connects to an address. It blocks while the address is unreachable.
func (h *Host) Dial(ctx context.Context, address string) (*Conn, error) {
	return h.DialFrom(ctx, h.Label+":1", address)
}

// DialFrom is like Dial, with a local address for the connection.
func (h *Host) DialFrom(ctx context.Context, local, address string) (*Conn, error) {
	n := h.n
	fail := func(err error) (*Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: addr(address), Err: err}
	}
	fails := n.fails()
	n.mu.Lock()
	defer n.mu.Unlock()
	for ready, limit := time.Now().Add(2*n.latency()), time.Now().Add(dialTimeout); ; {
		to, known := n.sites[address]
		if !known {
			ip, _, _ := strings.Cut(address, ":")
			to, known = n.routes[ip]
		}
		switch now := time.Now(); {
		case h.dead:
			return fail(net.ErrClosed)
		case ctx.Err() != nil:
			return fail(ctx.Err())
		case !now.Before(limit):
			return fail(syscall.ETIMEDOUT)
		case now.Before(ready):
			n.wait(&n.healed, ready, ctx.Done())
		case fails:
			return fail(syscall.EHOSTUNREACH)
		case !known || n.at(to).off || n.cut[path{h.site, to}] > 0 || n.cut[path{to, h.site}] > 0:
			n.wait(&n.healed, limit, ctx.Done())
		case n.listeners[address] == nil:
			return fail(syscall.ECONNREFUSED)
		default:
			return n.listeners[address].connect(h, addr(local)), nil
		}
	}
}

// signal wakes all goroutines that wait for a change. The network's lock guards it.
type signal struct{ c chan struct{} }

func (s *signal) broadcast() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

// wait releases the lock until the next broadcast, until a time unless that is zero, or until done is closed.
func (n *Network) wait(s *signal, until time.Time, done <-chan struct{}) {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	changed := s.c
	var timeout <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		timeout = timer.C
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	select {
	case <-changed:
	case <-timeout:
	case <-done:
	}
}
