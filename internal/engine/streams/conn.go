package streams

import (
	"cmp"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

// Listener implements net.Listener.
type Listener struct {
	host     *Host
	address  string
	backlog  []*Conn
	closed   bool
	deadline time.Time
	changed  signal
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return addr(l.address) }

// SetDeadline sets the time from which Accept fails.
func (l *Listener) SetDeadline(t time.Time) {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	l.deadline = t
	l.changed.broadcast()
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	n := l.host.n
	fails := n.fails()
	n.mu.Lock()
	defer n.mu.Unlock()
	for ; !l.closed; n.wait(&l.changed, l.deadline, nil) {
		if passed(l.deadline) {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: addr(l.address), Err: os.ErrDeadlineExceeded}
		} else if len(l.backlog) > 0 && (fails || n.at(l.host.site).exhausted > 0) {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: addr(l.address), Err: syscall.EMFILE}
		} else if len(l.backlog) > 0 {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	l.stop()
	return nil
}

func (l *Listener) stop() {
	if l.host.n.listeners[l.address] == l {
		delete(l.host.n.listeners, l.address)
	}
	for _, c := range l.backlog {
		c.resetOnClose = true // the connection was never accepted
		c.close()
	}
	l.closed, l.backlog = true, nil
	l.changed.broadcast()
}

// connect returns the dialer's end of a new connection.
func (l *Listener) connect(from *Host, local addr) *Conn {
	there, back := new(pipe), new(pipe)
	near := &Conn{host: from, in: back, out: there, local: local}
	far := &Conn{host: l.host, in: there, out: back, local: addr(l.address), peer: near}
	near.peer = far
	from.n.conns, l.backlog = append(from.n.conns, near, far), append(l.backlog, far)
	l.changed.broadcast()
	return near
}

// pipe is one direction of a connection.
type pipe struct {
	segments []segment
	bytes    int
	last     time.Time // the arrival of the latest segment
	muted    bool
	holds    int
	changed  signal
}

// segment is data or, if end is set, the end of the stream.
type segment struct {
	arrival time.Time
	data    []byte
	end     error
}

// Conn is one end of a connection. It implements net.Conn.
type Conn struct {
	host                        *Host
	peer                        *Conn
	in, out                     *pipe
	local                       addr
	readDeadline, writeDeadline time.Time
	writes                      atomic.Int64
	closed, reset               bool
	readClosed, writeClosed     bool
	vanished                    bool // in a power loss, so that the peer was not notified
	shifted                     bool // see Garble
	resetOnClose                bool // see SetResetOnClose
	aborted                     bool // it has been closed, and has sent a reset
}

// PeerLabel returns the Label of the host at the other end.
func (c *Conn) PeerLabel() string { return c.peer.host.Label }

// Peer returns the other end.
func (c *Conn) Peer() *Conn { return c.peer }

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.peer.local }

func (c *Conn) fail(op string, err error) (int, error) {
	if err == io.EOF {
		return 0, err
	}
	return 0, &net.OpError{Op: op, Net: "tcp", Addr: c.peer.local, Err: err}
}

func passed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if c.host.n.fails() {
		c.host.n.change(c.sever)
	}
	return c.read(b, true)
}

// TryRead is like Read, but fails with EAGAIN instead of waiting.
func (c *Conn) TryRead(b []byte) (int, error) { return c.read(b, false) }

func (c *Conn) read(b []byte, wait bool) (int, error) {
	n, p := c.host.n, c.in
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		until := c.readDeadline
		switch {
		case c.closed:
			return c.fail("read", net.ErrClosed)
		case passed(until):
			return c.fail("read", os.ErrDeadlineExceeded)
		case c.readClosed:
			return 0, io.EOF
		case len(p.segments) == 0 || c.peer.heldBack():
		case !passed(p.segments[0].arrival):
			if next := p.segments[0].arrival; until.IsZero() || next.Before(until) {
				until = next
			}
		case p.segments[0].end != nil:
			return c.fail("read", p.segments[0].end)
		default:
			return p.take(b), nil
		}
		if !wait {
			return c.fail("read", syscall.EAGAIN)
		}
		n.wait(&p.changed, until, nil)
	}
}

// flush makes everything in flight arrive now.
func (p *pipe) flush() {
	p.last = time.Now()
	for i := range p.segments {
		p.segments[i].arrival = p.last
	}
}

// take moves the data that has arrived into b.
func (p *pipe) take(b []byte) (taken int) {
	for taken < len(b) && len(p.segments) > 0 && p.segments[0].end == nil && passed(p.segments[0].arrival) {
		s := &p.segments[0]
		n := copy(b[taken:], s.data)
		taken, s.data = taken+n, s.data[n:]
		if len(s.data) == 0 {
			p.segments = p.segments[1:]
		}
	}
	p.bytes -= taken
	p.changed.broadcast()
	return taken
}

// segmentBytes is the most data that arrives at once, so that a throttled stream makes steady progress.
const segmentBytes = 8 << 10

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	defer c.writes.Add(1)
	if c.host.n.fails() {
		c.Break()
	}
	return c.tapped(b, func(b []byte) (int, error) { return c.write(b, true) })
}

// TryWrite writes as much of b as it can without waiting.
func (c *Conn) TryWrite(b []byte) (int, error) {
	return c.tapped(b, func(b []byte) (int, error) { return c.write(b, false) })
}

// write sends all of b if it may wait for room, and otherwise any part.
func (c *Conn) write(b []byte, wait bool) (int, error) {
	n := c.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for ; ; n.wait(&c.out.changed, c.writeDeadline, nil) {
		switch {
		case c.closed:
			return c.fail("write", net.ErrClosed)
		case c.reset || c.writeClosed:
			return c.fail("write", syscall.EPIPE)
		case passed(c.writeDeadline):
			return c.fail("write", os.ErrDeadlineExceeded)
		}
		if c.peer.aborted && !c.peer.heldBack() && passed(c.in.last) { // the peer's reset has arrived
			c.reset = true
			return c.fail("write", syscall.ECONNRESET)
		}
		if c.peer.closed && !c.out.muted && !n.at(c.peer.host.site).off { // the peer's kernel responds with a reset
			c.peer.abort()
			c.reset = true
			return len(b), nil
		}
		if limit := n.options.BufferBytes; limit == 0 || c.out.bytes < limit {
			break
		} else if !wait {
			return 0, nil
		}
	}
	if !wait && n.random.IntN(16) == 0 { // the kernel is short of memory
		b = b[:n.random.IntN(len(b)+1)]
	}
	n.record(c.host.site, c.peer.host.site, b)
	for rest := c.received(b); len(rest) > 0 && !c.out.muted; {
		size := min(len(rest), segmentBytes)
		if n.random.IntN(16) == 0 { // a reader must cope with any split
			size = 1 + n.random.IntN(size)
		}
		c.send(segment{data: rest[:size]})
		rest = rest[size:]
	}
	return len(b), nil
}

func (c *Conn) send(s segment) {
	n, p := c.host.n, c.out
	latency := n.latency() + max(n.at(c.host.site).delay, n.at(c.peer.host.site).delay)
	s.arrival = time.Now().Add(latency)
	if s.arrival.Before(p.last) {
		s.arrival = p.last
	}
	if rate := max(n.at(c.host.site).slow, n.at(c.peer.host.site).slow); rate > 0 {
		s.arrival = s.arrival.Add(time.Duration(len(s.data)) * time.Second / time.Duration(rate))
	}
	p.segments, p.bytes, p.last = append(p.segments, s), p.bytes+len(s.data), s.arrival
	p.changed.broadcast()
}

// loseTail drops a random part of what this end has sent and the peer has not read.
func (c *Conn) loseTail() {
	p, random := c.out, c.host.n.random
	p.segments = p.segments[:random.IntN(len(p.segments)+1)]
	if last := len(p.segments) - 1; last >= 0 && len(p.segments[last].data) > 1 && random.IntN(2) == 0 {
		s := &p.segments[last]
		s.data = s.data[:1+random.IntN(len(s.data))]
	}
}

// sever resets both ends.
func (c *Conn) sever() {
	for _, end := range []*Conn{c, c.peer} {
		end.loseTail()
		end.reset = true
		end.send(segment{end: syscall.ECONNRESET})
	}
}

// Close implements net.Conn. It resets the connection where Linux would; see sendEnd.
func (c *Conn) Close() error {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	c.close()
	return nil
}

// CloseWrite ends the stream that this end sends. The other direction stays open.
func (c *Conn) CloseWrite() error {
	return c.shutDown(func() {
		if !c.writeClosed && !c.out.muted {
			c.send(segment{end: io.EOF})
		}
		c.writeClosed = true
	})
}

// CloseRead makes reads at this end return io.EOF.
func (c *Conn) CloseRead() error { return c.shutDown(func() { c.readClosed = true }) }

func (c *Conn) shutDown(f func()) error {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	f()
	c.in.changed.broadcast()
	c.out.changed.broadcast()
	return nil
}

func (c *Conn) close() {
	if c.closed {
		return
	}
	n := c.host.n
	c.closed, n.conns = true, slices.DeleteFunc(n.conns, func(open *Conn) bool { return open == c })
	if c.vanished {
		c.loseTail()
	} else if !c.out.muted {
		c.sendEnd()
	}
	c.in.changed.broadcast()
	c.out.changed.broadcast()
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readDeadline, c.in, t) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeDeadline, c.out, t) }

func (c *Conn) setDeadline(deadline *time.Time, p *pipe, t time.Time) error {
	if c.host.n.fails() {
		c.Break()
		_, err := c.fail("set", syscall.ENOTCONN)
		return err
	}

	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	*deadline = t
	p.changed.broadcast()
	return nil
}
