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

// Frames as short as these are no messages. A ping is a byte and the sender's clock; its echo has another byte, the same, and
// the clock of the one who answers.
const (
	pingByte  = 0xf0
	echoByte  = 0xf1
	pingBytes = 9
	echoBytes = 17
	// refusalByte is followed by the reason: the one who has opened the connection does not talk to the other.
	refusalByte = 0xf2
)

// conn is a connection to a peer, after the hello.
type conn struct {
	net.Conn
	link       *link
	accepted   bool          // the peer has opened it
	sending    chan struct{} // holds one while somebody writes; a Mutex would stop the clock of tests (testing/synctest)
	heard      atomic.Bool   // since the last look
	signalling atomic.Bool   // a ping or an echo is being sent
	silent     int           // looks without a byte
	closed     chan struct{}
	once       sync.Once

	hello     hello  // the peer's
	protocol  uint8  // the highest that both sides speak
	supported uint32 // the highest cluster version that the peer supports

	// Forwarding, from protocol 2 on.
	out        outbox
	calls      forwardCalls
	overflowed atomic.Bool // an answer was dropped
	retired    atomic.Bool // the link has left it, and it stays open only for the answers to calls
}

func newConn(nc net.Conn, k *link, theirs *hello, intro *introduction) *conn {
	c := &conn{Conn: nc, link: k, accepted: theirs.kind == helloAsk, sending: make(chan struct{}, 1), closed: make(chan struct{}),
		hello: *theirs, protocol: min(theirs.protocol, protocolLatest), supported: intro.Supported}
	c.out.wake = make(chan struct{}, 1)
	c.calls.out, c.calls.waiting = &c.out, map[uint64]*forwardCall{}
	return c
}

// outdated reports whether the cluster has come to need a version that the peer lacks.
func (c *conn) outdated() bool { return c.supported < c.link.s.versions.required.Load() }

// Read notes that the peer is alive.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, err
}

// Close may be called more than once.
func (c *conn) Close() (err error) {
	c.once.Do(func() {
		close(c.closed)
		err = c.Conn.Close()
	})
	return err
}

// isClosed reports whether a channel is closed on which nothing is ever sent.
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
	_, err := c.Write(b)
	return err
}

// signal sends a ping or an echo, unless another one is still waiting. It does not wait itself: a write may block until the
// connection is closed, and if both readers did that, nobody would read.
func (c *conn) signal(b []byte) {
	if c.signalling.Swap(true) {
		return
	}
	go func() {
		_ = c.send(wire.AppendFrame(nil, b)) // its reader will notice
		c.signalling.Store(false)
	}()
}

// look is called every lookTime. It closes a connection on which nothing comes any more, however healthy the socket
// seems, and asks the peer for a sign of life.
func (c *conn) look() {
	if c.outdated() || c.overflowed.Load() || c.retired.Load() && c.calls.idle() {
		_ = c.Close()
		return
	}
	if c.link.s.removed(c.link.id) { // its last answers have one more look; then a new handshake tells it why
		c.retired.Store(true)
	}
	if c.heard.Swap(false) {
		c.silent = 0
	} else if c.silent++; c.silent == silentLooks {
		_ = c.Close()
		return
	}
	c.signal(binary.LittleEndian.AppendUint64([]byte{pingByte}, uint64(c.link.s.uptime())))
}

// read hands over the messages of the peer until the connection ends.
func (s *Server) read(c *conn) error {
	// Limits are each replica's own and can change, so only the format bounds a frame. The buffer grows as bytes arrive.
	frames := wire.NewFrameReader(c, wire.MessageBytesMax)
	var decoder wire.Decoder
	for {
		b, err := frames.Next()
		if err != nil {
			return err
		}
		if len(b) == pingBytes && b[0] == pingByte {
			echo := append(append(make([]byte, 0, echoBytes), echoByte), b[1:]...)
			c.signal(binary.LittleEndian.AppendUint64(echo, uint64(s.uptime())))
			continue
		}
		if len(b) == echoBytes && b[0] == echoByte {
			sent, theirs := binary.LittleEndian.Uint64(b[1:]), binary.LittleEndian.Uint64(b[9:])
			c.link.echoed(moment{time.Duration(sent), s.uptime(), time.Duration(theirs)})
			continue
		}
		if len(b) == 2 && b[0] == refusalByte {
			ours, theirs := s.hello(helloAsk, c.link.id), c.hello
			theirs.kind, theirs.reason = helloRefusal, refusal(b[1])
			s.checkOwnLife(&theirs, &introduction{Empty: true}, c.Conn, true)
			return &HelloError{Peer: c.link.id, Theirs: true, What: theirs.reason.explain(&theirs, &ours)}
		}
		if len(b) > 0 && (b[0] == requestByte || b[0] == answerByte) && c.protocol >= protocolIntroduced {
			handle := c.handleRequest
			if b[0] == answerByte {
				handle = c.handleAnswer
			}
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
			return fmt.Errorf("a message from %d to %d on the connection of %d", m.From, m.To, c.link.id)
		}
		if i := a.message.InstallSnapshot; i != nil {
			i.Data = bytes.Clone(i.Data) // b is valid until the next frame only
		}
		a.bytes = len(b)
		s.inbox.receive(a)
	}
}

var arrivals = sync.Pool{New: func() any { return new(arrival) }}

func takeArrival() *arrival { return arrivals.Get().(*arrival) }

// release gives the memory back. Of the message, only the slice of entries is used again.
func (a *arrival) release() {
	entries := a.message.AppendEntries.Entries
	clear(entries)
	a.message = core.Message{}
	a.message.AppendEntries.Entries = entries[:0]
	arrivals.Put(a)
}

// use reads from a connection until it ends.
func (s *Server) use(c *conn) {
	if !s.keep(c) {
		_ = c.Close()
		return
	}
	defer s.drop(c)
	if c.accepted {
		c.link.welcome(c)
	}
	if c.protocol >= protocolIntroduced {
		s.running.Go(func() { c.out.run(c) })
	}
	err := s.read(c)
	_ = c.Close()
	var refused *HelloError
	switch {
	case isClosed(s.closed):
	case errors.As(err, &refused):
		if c.link.fails(err) {
			s.logger.Warn("a peer does not talk to this replica", "peer", c.link.id, "error", err)
		}
	default:
		s.logger.Info("a connection has ended", "peer", c.link.id, "error", err)
	}
}
