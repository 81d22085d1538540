package streams

import (
	"io"
	"syscall"
)

// A reset discards what its sender has not put on the wire. Streams have no windows, so these two bounds decide what has
// surely been sent. They are Linux's initial values.
const (
	congestionWindow = 10 * 1460 // for the bytes in flight
	receiveWindow    = 64 << 10  // for those and the ones that have arrived unread
)

// SetResetOnClose decides whether Close always resets the connection, as it does after SO_LINGER with a time of zero.
func (c *Conn) SetResetOnClose(reset bool) {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	c.resetOnClose = reset
}

// heldBack reports whether a fault keeps what this end sends from arriving.
func (c *Conn) heldBack() bool {
	return c.out.holds > 0 || c.host.n.cut[path{c.host.site, c.peer.host.site}] > 0
}

// outstanding returns the number of bytes that this end has sent and the peer has not read.
func (c *Conn) outstanding() (arrived, inFlight int) {
	held := c.heldBack()
	for _, s := range c.out.segments {
		if !held && passed(s.arrival) {
			arrived += len(s.data)
		} else {
			inFlight += len(s.data)
		}
	}
	return arrived, inFlight
}

// sendEnd tells the peer that this end has been closed.
func (c *Conn) sendEnd() {
	unread, coming := c.peer.outstanding()
	switch {
	case c.reset: // the peer finds the earlier reset first
		c.send(segment{end: io.EOF})
	case c.resetOnClose || unread > 0:
		c.abort()
	case coming > 0: // the close is clean, but the data finds no socket
		c.send(segment{end: io.EOF})
		c.abort()
	default:
		c.send(segment{end: io.EOF})
	}
}

// abort sends a reset from a closed end. The peer can still read what was sent before it, including a clean end.
func (c *Conn) abort() {
	if c.aborted {
		return
	}
	c.aborted = true

	arrived, inFlight := c.outstanding()
	sent := min(arrived+congestionWindow, receiveWindow)
	if c.heldBack() {
		sent = 0 // nothing is retransmitted after a reset
	}
	doubtful := arrived + inFlight - sent
	if doubtful > 0 {
		c.out.truncate(sent + c.host.n.random.IntN(doubtful+1))
	}
	c.send(segment{end: syscall.ECONNRESET})
}

// truncate drops the data beyond the first size bytes. If there is any, the end of the stream is lost with it.
func (p *pipe) truncate(size int) {
	for i := range p.segments {
		s := &p.segments[i]
		if len(s.data) <= size {
			size -= len(s.data)
			continue
		}

		s.data = s.data[:size]
		p.segments = p.segments[:i+1]
		if size == 0 {
			p.segments = p.segments[:i]
		}
		return
	}
}
