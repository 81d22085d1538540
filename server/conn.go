package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// Control frames are shorter than any Raft message. A ping is pingByte and the sender's clock. Its echo is echoByte,
// the clock from the ping, and the responder's clock.
const (
	pingByte  = 0xf0
	echoByte  = 0xf1
	pingBytes = 9
	echoBytes = 17
	// refusalByte is followed by the reason why the dialer refuses the acceptor.
	refusalByte = 0xf2
)

// conn is a peer connection whose handshake has completed.
type conn struct {
	net.Conn
	link           *link
	accepted       bool          // the peer dialed it
	sending        chan struct{} // write lock; waiting for a Mutex would stop the clock of testing/synctest
	received       atomic.Bool   // bytes have arrived since the last health check
	sendingControl atomic.Bool   // a ping or an echo is being sent
	silent         int           // consecutive health checks without a byte
	closed         chan struct{}
	once           sync.Once

	// Guarded by sending.
	direct *directWriter // or nil
	unsent []byte        // the rest of the frames that sendNow has begun

	hello     hello  // the peer's
	protocol  uint8  // the highest that both sides speak
	supported uint32 // the highest cluster version that the peer supports

	// The last reading of the leader's clock that was sent; owned by the loop.
	clockTerm  core.Term
	clockTicks uint64

	// Forwarding, from protocol 2 on.
	out        outbox
	calls      forwardCalls
	overflowed atomic.Bool // an answer was dropped
	retired    atomic.Bool // the link no longer uses it; it stays open only for answers to forwarded calls
}

func newConn(nc net.Conn, k *link, theirs *hello, intro *introduction) *conn {
	c := &conn{Conn: nc, link: k, accepted: theirs.kind == helloAsk, sending: make(chan struct{}, 1), closed: make(chan struct{}),
		hello: *theirs, protocol: min(theirs.protocol, protocolLatest), supported: intro.Supported}
	c.direct = newDirectWriter(nc)
	c.out.wake = make(chan struct{}, 1)
	c.calls.out, c.calls.waiting = &c.out, map[uint64]*forwardCall{}
	return c
}

// outdated reports whether the cluster now requires a version that the peer does not support.
func (c *conn) outdated() bool { return c.supported < c.link.s.versions.required.Load() }

// Read implements io.Reader, and records that the peer is alive. It first has the loop process the frames of the previous
// read, which thus share an iteration.
func (c *conn) Read(p []byte) (int, error) {
	c.link.s.inbox.process()
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.received.Store(true)
	}
	return n, err
}

// Close closes the connection. It is idempotent.
func (c *conn) Close() (err error) {
	c.once.Do(func() {
		close(c.closed)
		err = c.Conn.Close()
	})
	return err
}

// isClosed reports whether c is closed. c must be a channel that is never sent on.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// send writes whole frames.
func (c *conn) send(b []byte) error {
	c.sending <- struct{}{}
	defer func() { <-c.sending }()
	if unsent := c.unsent; len(unsent) > 0 {
		c.unsent = nil
		if _, err := c.Write(unsent); err != nil {
			return err
		}
	}
	if len(b) == 0 {
		return nil
	}
	_, err := c.Write(b)
	return err
}

// sendNow is like send, but does not block. If taken is false, it has done nothing. Otherwise the frames precede all
// later ones, and unless complete is true, the caller must see to it that send is called for their rest.
func (c *conn) sendNow(b []byte) (taken, complete bool) {
	select {
	case c.sending <- struct{}{}:
		defer func() { <-c.sending }()
	default:
		return false, false
	}
	if c.direct == nil || len(c.unsent) > 0 {
		return false, false
	}
	c.unsent = append(c.unsent, b[c.direct.tryWrite(b):]...)
	return true, len(c.unsent) == 0
}

// sendControl sends a ping or an echo, unless the previous one is still pending. It does not block: a write can block
// until the connection is closed, and if the readers on both sides blocked in one, they would deadlock.
func (c *conn) sendControl(b []byte) {
	if c.sendingControl.Swap(true) {
		return
	}
	c.link.s.running.Go(func() {
		_ = c.send(wire.AppendFrame(nil, b)) // the reader sees the error too
		c.sendingControl.Store(false)
	})
}

// checkHealth is called every pingInterval. It pings the peer, and closes the connection if nothing has arrived for a
// while, even if the socket looks healthy.
func (c *conn) checkHealth() {
	if c.outdated() || c.overflowed.Load() || c.retired.Load() && c.calls.idle() {
		_ = c.Close()
		return
	}
	if c.link.s.removed(c.link.id) { // let pending answers drain for one interval; the next handshake explains why
		c.retired.Store(true)
	}
	if c.received.Swap(false) {
		c.silent = 0
	} else if c.silent++; c.silent == silentPingsMax {
		_ = c.Close()
		return
	}
	c.sendControl(binary.LittleEndian.AppendUint64([]byte{pingByte}, uint64(c.link.s.uptime())))
}

// readFrames delivers the peer's messages until the connection fails.
func (s *Server) readFrames(c *conn) error {
	// Limits differ between replicas and can change, so only the wire format bounds a frame. The buffer grows as bytes
	// arrive.
	frames := wire.NewFrameReader(c, wire.MessageBytesMax)
	var decoder wire.Decoder
	for {
		b, err := frames.Next()
		if err != nil {
			return err
		}
		if len(b) == pingBytes && b[0] == pingByte {
			echo := append(append(make([]byte, 0, echoBytes), echoByte), b[1:]...)
			c.sendControl(binary.LittleEndian.AppendUint64(echo, uint64(s.uptime())))
			continue
		}
		if len(b) == echoBytes && b[0] == echoByte {
			sent, theirs := binary.LittleEndian.Uint64(b[1:]), binary.LittleEndian.Uint64(b[9:])
			c.link.handleEcho(clockSample{time.Duration(sent), s.uptime(), time.Duration(theirs)})
			continue
		}
		if len(b) == 2 && b[0] == refusalByte {
			ours, theirs := s.hello(helloAsk, c.link.id), c.hello
			theirs.kind, theirs.reason = helloRefusal, refusal(b[1])
			s.checkOwnLife(&theirs, &introduction{Empty: true}, c.Conn, true)
			return &HelloError{Peer: c.link.id, Theirs: true, What: theirs.reason.explain(&theirs, &ours)}
		}
		if handle := c.handlerOf(b); handle != nil {
			if err := handle(b); err != nil {
				return err
			}
			continue
		}
		a := takeArrival()
		if err := decoder.Decode(b, &a.message); err != nil {
			return err
		}
		if m := &a.message; m.From != c.link.id || m.To != s.config.ID {
			return fmt.Errorf("unexpected message from %d to %d on the connection of replica %d", m.From, m.To, c.link.id)
		}
		if i := a.message.InstallSnapshot; i != nil {
			i.Data = bytes.Clone(i.Data) // b is valid only until the next frame
		}
		if a.message.Kind == core.KindAppendEntries {
			c.link.leading.Store(c)
		} else if a.message.Kind != core.KindReadIndexResponse {
			c.link.leading.Store(nil)
		}
		a.bytes = len(b)
		s.inbox.receive(a)
	}
}

// handlerOf returns the handler of a frame that a later protocol has added, or nil.
func (c *conn) handlerOf(frame []byte) func([]byte) error {
	switch {
	case len(frame) == 0:
	case frame[0] == requestByte && c.protocol >= protocolIntroduced:
		return c.handleRequest
	case frame[0] == answerByte && c.protocol >= protocolIntroduced:
		return c.handleAnswer
	case frame[0] == clockByte && c.protocol >= protocolClock:
		return c.handleClock
	case c.protocol >= protocolCompare:
		return c.compareHandlerOf(frame[0])
	}
	return nil
}

var arrivals = sync.Pool{New: func() any { return new(arrival) }}

func takeArrival() *arrival { return arrivals.Get().(*arrival) }

// release returns a to the pool. Only the message's entry slice is reused.
func (a *arrival) release() {
	entries := a.message.AppendEntries.Entries
	clear(entries)
	a.message = core.Message{}
	a.message.AppendEntries.Entries = entries[:0]
	arrivals.Put(a)
}

// serveConn reads from a connection until it fails or is closed.
func (s *Server) serveConn(c *conn) {
	if !s.track(c) {
		_ = c.Close()
		return
	}
	defer s.untrack(c)
	if c.accepted {
		c.link.noteAccepted(c)
	}
	s.running.Go(func() { c.out.run(c) })
	err := s.readFrames(c)
	s.inbox.auditor.disconnect(c.link.id, err)
	_ = c.Close()
	s.inbox.process()
	var refused *HelloError
	switch {
	case isClosed(s.closed):
	case errors.As(err, &refused):
		if c.link.noteFailure(err) {
			s.logger.Warn("a peer has refused this replica", "peer", c.link.id, "error", err)
		}
	default:
		s.logger.Info("peer connection closed", "peer", c.link.id, "error", err)
	}
}
