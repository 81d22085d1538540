package server

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// queueBytes is how many bytes may wait to be sent to one peer before further messages are dropped; the leader resends
// what is still needed. The messages of one turn may exceed it, so that any entry that core.Limits allow gets through.
const queueBytes = 16 << 20

// Times of links. A peer from which nothing comes for silentLooks looks is gone, whatever its socket says.
const (
	lookTime    = 500 * time.Millisecond
	silentLooks = 4
	redialMin   = 20 * time.Millisecond
	redialMax   = 2 * time.Second
	// redialUnreachableMax applies while no replica answers at the address. It is short, so that a peer that returns
	// with an empty directory is found before it serves.
	redialUnreachableMax = 250 * time.Millisecond
)

// link sends messages to one peer: over a connection that it opens itself or, as long as the peer's address is not
// known or nobody answers there, over one that the peer has opened.
type link struct {
	s  *Server
	id core.ReplicaID

	next []byte // of this turn of the loop, which owns it

	mu       sync.Mutex
	queue    []byte
	up       bool   // somebody sends what is in the queue
	address  string // "": not known, or not a member any more
	accepted *conn
	state    LinkState
	refused  string // the last refusal, as it was logged
	boot     core.Boot
	process  uint64
	build    string // from the latest introduction
	version  uint32 // likewise: the highest cluster version supported

	serving atomic.Pointer[conn] // the connection that serve uses, or nil

	news      chan struct{} // something to send, or something new about the peer; has room for one
	roundTrip atomic.Int64  // nanoseconds
	clocks    rates         // of the peer and this replica, since its latest start
	apart     float64       // what clocks said last
	lost      atomic.Uint64 // messages, or rather turns with messages
	sent      atomic.Uint64 // bytes
}

// LinkState is what a replica does about the connection to a peer.
type LinkState string

// The states of a link.
const (
	LinkIdle      LinkState = "idle"      // the address is not known
	LinkDialing   LinkState = "dialing"   // a connection is being made
	LinkConnected LinkState = "connected" // messages are sent
	LinkBackoff   LinkState = "backoff"   // the last attempt failed, and the next one will come
	LinkClosed    LinkState = "closed"
)

// add encodes a message, to be sent at the end of the turn.
func (k *link) add(m *core.Message) {
	begin := len(k.next)
	k.next = wire.EndFrame(wire.AppendMessage(wire.BeginFrame(k.next), m), begin)
}

// flush hands over the messages of this turn.
func (k *link) flush() {
	if len(k.next) == 0 {
		return
	}
	k.mu.Lock()
	up, size := k.up, uint64(len(k.next))
	switch {
	case !up || len(k.queue) >= queueBytes:
		k.lost.Add(1)
		size = 0
	case len(k.queue) == 0:
		k.queue, k.next = k.next, k.queue
	default:
		k.queue = append(k.queue, k.next...)
	}
	k.mu.Unlock()
	k.sent.Add(size)
	k.next = keepSmall(k.next)
	if up {
		k.tell()
	}
}

// keepSmall returns b, empty, unless it is so large that its memory should not be kept.
func keepSmall(b []byte) []byte {
	if cap(b) > 1<<20 {
		return nil
	}
	return b[:0]
}

func (k *link) tell() {
	select {
	case k.news <- struct{}{}:
	default:
	}
}

// run keeps the link up until the server is closed.
func (k *link) run(ctx context.Context) {
	defer k.set(LinkClosed)
	wait := redialMin
	for ctx.Err() == nil {
		c, err := k.connect(ctx)
		if c == nil {
			if errors.As(err, new(unreachableError)) {
				wait = min(wait, redialUnreachableMax)
			}
			k.pause(ctx, wait)
			wait = min(2*wait, redialMax)
			continue
		}
		wait = redialMin
		k.serve(ctx, c)
	}
}

// pause waits before the next attempt, but no longer than until the peer shows up by itself.
func (k *link) pause(ctx context.Context, wait time.Duration) {
	alarm := time.NewTimer(wait/2 + rand.N(wait/2))
	defer alarm.Stop()
	select {
	case <-ctx.Done():
	case <-alarm.C:
	case <-k.news:
	}
}

func (k *link) set(state LinkState) {
	k.mu.Lock()
	k.state = state
	k.mu.Unlock()
}

// connect returns a connection on which to send, or nil and why dialing failed.
func (k *link) connect(ctx context.Context) (*conn, error) {
	k.mu.Lock()
	address, accepted := k.address, k.accepted
	k.mu.Unlock()
	if address == "" {
		k.set(LinkIdle)
		if accepted != nil && !isClosed(accepted.closed) {
			return accepted, nil
		}
		return nil, nil
	}
	k.set(LinkDialing)
	c, err := k.s.dial(ctx, k, address)
	if err == nil {
		return c, nil
	}
	if accepted != nil && !isClosed(accepted.closed) && ctx.Err() == nil {
		return accepted, nil // it may have moved, and this replica hears where to only if it can answer
	}
	k.set(LinkBackoff)
	if k.fails(err) && ctx.Err() == nil {
		k.s.logger.Warn("cannot reach a peer", "peer", k.id, "address", address, "error", err)
	}
	return nil, err
}

// fails notes why there is no connection, and reports whether that is news.
func (k *link) fails(err error) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.refused
	k.refused = err.Error()
	return before != k.refused
}

// serve sends what is in the queue until the connection breaks, or the peer has another address.
func (k *link) serve(ctx context.Context, c *conn) {
	k.mu.Lock()
	k.up, k.state, k.refused = true, LinkConnected, ""
	address := k.address
	k.mu.Unlock()
	k.serving.Store(c)
	k.s.observers.tell(Event{Kind: EventConnected, Replica: k.id})
	defer func() {
		k.serving.Store(nil)
		k.mu.Lock()
		k.up, k.queue = false, nil
		k.mu.Unlock()
		k.s.observers.tell(Event{Kind: EventDisconnected, Replica: k.id})
	}()
	var sending []byte
	for {
		select {
		case <-ctx.Done():
			_ = c.Close()
			return
		case <-c.closed:
			return
		case <-k.news:
		}
		k.mu.Lock()
		sending, k.queue = k.queue, keepSmall(sending)
		moved := k.address != address
		k.mu.Unlock()
		if c.outdated() || len(sending) > 0 && c.send(sending) != nil {
			_ = c.Close()
			return
		}
		if moved {
			c.retired.Store(!c.accepted)
			return
		}
	}
}

// welcome notes a connection that the peer has opened.
func (k *link) welcome(c *conn) {
	k.mu.Lock()
	k.accepted = c
	k.mu.Unlock()
	k.tell()
}

// introduce notes the peer's build.
func (k *link) introduce(i *introduction) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.build, k.version = i.Build, i.Supported
}

// supported returns the highest cluster version that the peer supports, or zero while it is not connected.
func (k *link) supported() uint32 {
	if c := k.serving.Load(); c != nil {
		return c.supported
	}
	return 0
}

// move says where the peer is from now on.
func (k *link) move(address string) {
	k.mu.Lock()
	moved := k.address != address
	k.address = address
	if address == "" { // its clock does not matter any more
		if k.unbearable() {
			k.s.apart.Add(-1)
		}
		k.apart, k.clocks = 0, rates{}
	}
	k.mu.Unlock()
	if moved {
		k.tell()
	}
}

// latest notes which process the peer is, and reports whether it may be a copy of the one known.
func (k *link) latest(boot core.Boot, process uint64) (copied bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if boot < k.boot || boot == k.boot && process != k.process {
		return true
	}
	if k.boot != boot {
		k.clocks = rates{}
	}
	k.boot, k.process = boot, process
	return false
}

// unbearable reports whether the peer's clock is too far from this one's for reads by lease, if there are any.
func (k *link) unbearable() bool {
	bound := k.s.config.LeaseDriftPPM
	return bound > 0 && k.apart > float64(bound)
}

// echoed takes the echo of a ping.
func (k *link) echoed(m moment) {
	k.roundTrip.Store(int64(m.heard - m.sent))
	k.mu.Lock()
	before := k.unbearable()
	k.apart = k.clocks.look(m)
	now, ppm := k.unbearable(), int(k.apart)
	k.mu.Unlock()
	switch {
	case now && !before:
		k.s.apart.Add(1)
		k.s.logger.Error("the clocks of a peer and this replica differ by more than reads by lease can bear; they are made without a lease, which takes longer. Mend the clock, or allow for more with LeaseDriftPPM",
			"peer", k.id, "ppm", ppm, "allowed", k.s.config.LeaseDriftPPM)
	case before && !now:
		k.s.apart.Add(-1)
		k.s.logger.Info("the clocks of a peer and this replica agree again", "peer", k.id)
	}
}

// LinkStatus is what a replica knows about the connection to a peer.
type LinkStatus struct {
	Peer      core.ReplicaID `json:"peer"`
	Address   string         `json:"address"`
	State     LinkState      `json:"state"`
	RoundTrip time.Duration  `json:"round_trip_ns"`
	// Lost counts how often messages were not sent, because there was no connection or no room.
	Lost uint64 `json:"lost"`
	// Sent counts the bytes of all other messages.
	Sent uint64 `json:"sent_bytes"`
	// Refused says why the last attempt failed.
	Refused string `json:"refused,omitempty"`
	// ClockPPM is by how many millionths the peer's clock has been faster or slower than this one's, at least, in the last minute
	// or two.
	ClockPPM int `json:"clock_ppm,omitempty"`
	// Build and SupportedVersion are the peer's build and the highest cluster version that it supports, as of the latest
	// handshake. Builds of protocol 1 report no Build.
	Build            string `json:"build,omitempty"`
	SupportedVersion uint32 `json:"supported_version,omitempty"`
}

func (k *link) status() LinkStatus {
	k.mu.Lock()
	defer k.mu.Unlock()
	return LinkStatus{Peer: k.id, Address: k.address, State: k.state, RoundTrip: time.Duration(k.roundTrip.Load()),
		Lost: k.lost.Load(), Sent: k.sent.Load(), Refused: k.refused, ClockPPM: int(k.apart), Build: k.build, SupportedVersion: k.version}
}

// SplitAddress returns the parts of a member's address: its first word is for peers, and the others are for clients.
func SplitAddress(address string) (peers, clients string) {
	peers, clients, _ = strings.Cut(address, " ")
	return peers, clients
}

// dialTCP is Config.Dial if there is none.
func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}
