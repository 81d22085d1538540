package server

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// queueBytes bounds the send queue of one peer. Beyond it messages are dropped, and the leader resends what is still
// needed. The messages of one iteration may exceed it, so that any entry that core.Limits allow gets through.
const queueBytes = 16 << 20

// A connection is closed after silentPingsMax ping intervals in which nothing arrives.
const (
	pingInterval   = 500 * time.Millisecond
	silentPingsMax = 4
	redialMin      = 20 * time.Millisecond
	redialMax      = 2 * time.Second
	// redialUnreachableMax applies while no replica answers at the address. It is short, so that a peer that returns
	// with an empty directory is found before it serves.
	redialUnreachableMax = 250 * time.Millisecond
)

// link sends messages to one peer. It normally dials its own connection. While the peer's address is unknown or
// unreachable, it uses a connection that the peer has dialed.
type link struct {
	s  *Server
	id core.ReplicaID

	stop     context.CancelFunc // ends run
	obsolete atomic.Bool        // the peer was removed, and run has been ended

	// Owned by the loop.
	next   []byte // messages of the current iteration
	chunk  sentChunk
	thrift thrift

	// worked is the address of the last connection, made while the membership had workedFor. Owned by run.
	worked, workedFor string

	mu       sync.Mutex
	queue    []byte
	up       bool   // serve is draining the queue
	draining bool   // serve has taken messages from the queue, and may not have sent them yet
	address  string // empty if unknown, or if the peer is no longer a member
	accepted *conn
	state    LinkState
	refused  string // the last connection error that was logged
	boot     core.Boot
	process  uint64
	build    string // from the latest introduction
	version  uint32 // likewise: the highest cluster version supported

	serving atomic.Pointer[conn] // the connection that serve uses, or nil
	// leading is the connection of the peer's latest AppendEntries, or nil if the peer has stopped sending those.
	leading atomic.Pointer[conn]

	wake      chan struct{}  // signals messages to send, or a change of address or connection; capacity 1
	roundTrip atomic.Int64   // nanoseconds
	drift     driftEstimator // since the peer's latest start
	driftPPM  float64        // the latest estimate of drift
	lost      atomic.Uint64  // batches of messages that were dropped
	sent      atomic.Uint64  // bytes
}

// LinkState is the state of the connection to a peer.
type LinkState string

// The states of a link.
const (
	LinkIdle      LinkState = "idle"      // the peer's address is unknown
	LinkDialing   LinkState = "dialing"   // a connection attempt is in progress
	LinkConnected LinkState = "connected" // messages are being sent
	LinkBackoff   LinkState = "backoff"   // the last attempt failed; waiting to retry
	LinkClosed    LinkState = "closed"    // the server is closed
)

func appendMessageFrame(dst []byte, m *core.Message) []byte {
	return wire.EndFrame(wire.AppendMessage(wire.BeginFrame(dst), m), len(dst))
}

// directBytesMax bounds what the loop writes to a socket itself. More takes longer than waking the link's goroutine.
const directBytesMax = 64 << 10

// flush sends the messages of this iteration, or moves them to the send queue.
func (k *link) flush() {
	if len(k.next) == 0 || k.sendNow() {
		return
	}
	k.mu.Lock()
	up, size := k.up, uint64(len(k.next))
	switch {
	case !up || len(k.queue) >= k.s.inbox.auditor.bound(queueBytes):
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
		k.notify()
	}
}

// sendNow tries to send the messages of this iteration without the link's goroutine, and reports whether it has.
func (k *link) sendNow() bool {
	c := k.serving.Load()
	if c == nil || len(k.next) > directBytesMax || c.outdated() {
		return false
	}
	k.mu.Lock()
	first := len(k.queue) == 0 && !k.draining
	k.mu.Unlock()
	if !first {
		return false
	}
	// A response on the request's own connection carries TCP's acknowledgement, which would otherwise be another packet.
	if back := k.leading.Load(); back != nil && !isClosed(back.closed) && !back.outdated() {
		c = back
	}
	taken, complete := c.sendNow(k.next)
	if !taken {
		return false
	}
	if !complete {
		c.out.post(func(dst []byte, _ int) []byte { return dst }) // the outbox sends the rest
	}
	k.sent.Add(uint64(len(k.next)))
	k.next = keepSmall(k.next)
	return true
}

// keepSmall returns b[:0] for reuse, or nil if b is too large to keep.
func keepSmall(b []byte) []byte {
	if cap(b) > 1<<20 {
		return nil
	}
	return b[:0]
}

func (k *link) notify() {
	select {
	case k.wake <- struct{}{}:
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

// pause waits before the next dial, or until the peer connects first.
func (k *link) pause(ctx context.Context, wait time.Duration) {
	timer := time.NewTimer(wait/2 + rand.N(wait/2))
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-k.wake:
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
	c, err := k.dial(ctx, address)
	if err == nil {
		return c, nil
	}
	if accepted != nil && !isClosed(accepted.closed) && ctx.Err() == nil {
		return accepted, nil // the peer may have moved; this replica can learn its new address only if it can answer
	}
	k.set(LinkBackoff)
	if k.noteFailure(err) && ctx.Err() == nil {
		k.s.logger.Warn("cannot reach a peer", "peer", k.id, "address", address, "error", err)
	}
	return nil, err
}

// dial tries each address at which the peer may be. If none works, it returns the error of the configured one.
func (k *link) dial(ctx context.Context, configured string) (_ *conn, failure error) {
	defer k.s.founding.tried(k.id)
	all := k.s.addresses.candidates(k.id, configured)
	if i := slices.Index(all, k.worked); i > 0 && configured == k.workedFor {
		all[0], all[i] = all[i], all[0]
	}
	for _, address := range all {
		c, err := k.s.dial(ctx, k, address)
		if err == nil {
			k.worked, k.workedFor = address, configured
			return c, nil
		}
		if address == configured {
			failure = err
		}
	}
	k.worked = ""
	return nil, failure
}

// closeIfObsolete ends the link of a removed member once its connections are gone.
func (k *link) closeIfObsolete() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.s.removed(k.id) || k.up || k.accepted != nil && !isClosed(k.accepted.closed) {
		return false
	}
	k.obsolete.Store(true)
	k.stop()
	return true
}

// noteFailure records a connection error, and reports whether it differs from the previous one.
func (k *link) noteFailure(err error) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.refused
	k.refused = err.Error()
	return before != k.refused
}

// serve drains the send queue until the connection breaks or the peer's address changes.
func (k *link) serve(ctx context.Context, c *conn) {
	k.mu.Lock()
	k.up, k.state, k.refused = true, LinkConnected, ""
	address := k.address
	k.mu.Unlock()
	k.serving.Store(c)
	k.s.observers.emit(Event{Kind: EventConnected, Replica: k.id})
	defer func() {
		k.serving.Store(nil)
		k.mu.Lock()
		k.up, k.draining, k.queue = false, false, nil
		k.mu.Unlock()
		k.s.observers.emit(Event{Kind: EventDisconnected, Replica: k.id})
	}()
	var sending []byte
	for {
		select {
		case <-ctx.Done():
			_ = c.Close()
			return
		case <-c.closed:
			return
		case <-k.wake:
		}
		k.mu.Lock()
		sending, k.queue = k.queue, keepSmall(sending)
		k.draining = true
		moved := k.address != address
		k.mu.Unlock()
		if c.outdated() || c.send(sending) != nil {
			_ = c.Close()
			return
		}
		k.mu.Lock()
		k.draining = false
		k.mu.Unlock()
		if moved {
			c.retired.Store(!c.accepted)
			return
		}
	}
}

// noteAccepted records a connection that the peer has dialed.
func (k *link) noteAccepted(c *conn) {
	k.mu.Lock()
	k.accepted = c
	k.mu.Unlock()
	k.notify()
}

// introduce records the peer's build.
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

// setAddress changes the peer's address.
func (k *link) setAddress(address string) {
	k.mu.Lock()
	moved := k.address != address
	k.address = address
	if address == "" { // its clock no longer matters
		if k.driftExceeded() {
			k.s.driftingPeers.Add(-1)
		}
		k.driftPPM, k.drift = 0, driftEstimator{}
	}
	k.mu.Unlock()
	if moved {
		k.notify()
	}
}

// noteProcess records the peer's boot number and process. It reports whether they conflict with the known ones, which
// suggests a process that runs on a copy of the data directory.
func (k *link) noteProcess(boot core.Boot, process uint64) (copied bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if boot < k.boot || boot == k.boot && process != k.process {
		return true
	}
	if k.boot != boot {
		k.drift = driftEstimator{}
	}
	k.boot, k.process = boot, process
	return false
}

// driftExceeded reports whether lease reads are enabled and the peer's clock drifts too much for them.
func (k *link) driftExceeded() bool {
	bound := k.s.config.LeaseDriftPPM
	return bound > 0 && k.driftPPM > float64(bound)
}

// handleEcho updates the round-trip time and the drift estimate.
func (k *link) handleEcho(m clockSample) {
	k.roundTrip.Store(int64(m.received - m.sent))
	k.mu.Lock()
	before := k.driftExceeded()
	k.driftPPM = k.drift.observe(m)
	now, ppm := k.driftExceeded(), int(k.driftPPM)
	k.mu.Unlock()
	switch {
	case now && !before:
		k.s.driftingPeers.Add(1)
		k.s.logger.Error("clock drift exceeds LeaseDriftPPM; lease reads fall back to the slower ReadIndex. "+
			"Fix the clock, or raise LeaseDriftPPM",
			"peer", k.id, "ppm", ppm, "allowed", k.s.config.LeaseDriftPPM)
	case before && !now:
		k.s.driftingPeers.Add(-1)
		k.s.logger.Info("clock drift is within LeaseDriftPPM again", "peer", k.id)
	}
}

// LinkStatus describes the connection to a peer.
type LinkStatus struct {
	Peer      core.ReplicaID `json:"peer"`
	Address   string         `json:"address"`
	State     LinkState      `json:"state"`
	RoundTrip time.Duration  `json:"round_trip_ns"`
	// Lost counts the batches of messages that were dropped because there was no connection or the send queue was full.
	Lost uint64 `json:"lost"`
	// Sent counts the bytes of the messages that were not dropped.
	Sent uint64 `json:"sent_bytes"`
	// Refused is the error of the last failed connection attempt. It is empty while the link is connected.
	Refused string `json:"refused,omitempty"`
	// ClockPPM is a lower bound on the drift between the peer's clock and this replica's over the last one to two
	// minutes, in parts per million.
	ClockPPM int `json:"clock_ppm,omitempty"`
	// Build and SupportedVersion are the peer's build and the highest cluster version that it supports, as of the
	// latest handshake. Build is empty if the peer speaks only version 1 of the peer protocol.
	Build            string `json:"build,omitempty"`
	SupportedVersion uint32 `json:"supported_version,omitempty"`
}

func (k *link) status() LinkStatus {
	k.mu.Lock()
	defer k.mu.Unlock()
	return LinkStatus{Peer: k.id, Address: k.address, State: k.state, RoundTrip: time.Duration(k.roundTrip.Load()),
		Lost: k.lost.Load(), Sent: k.sent.Load(), Refused: k.refused, ClockPPM: int(k.driftPPM), Build: k.build, SupportedVersion: k.version}
}

// dialTCP is the default of Config.Dial.
func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}
