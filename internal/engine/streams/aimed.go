package streams

import (
	"bytes"
	"slices"
	"strings"
	"syscall"
)

// A Tap sees each write before it happens. If it returns a function, that is called once the first n bytes are sent.
type Tap func(c *Conn, b []byte) (n int, then func())

// tapped writes b with write, which the tap may interrupt.
func (c *Conn) tapped(b []byte, write func([]byte) (int, error)) (int, error) {
	tap := c.host.n.options.Tap
	if tap == nil {
		return write(b)
	}
	at, then := tap(c, b)
	if then == nil {
		return write(b)
	}
	n, err := write(b[:at])
	then()
	if err != nil || n < at || at == len(b) {
		return n, err
	}
	n, err = write(b[at:])
	return at + n, err
}

// Sites returns the sites of this end and of the other.
func (c *Conn) Sites() (local, remote Site) { return c.host.site, c.peer.host.site }

// OnPort reports whether the connection was dialed at a port, such as ":7000".
func (c *Conn) OnPort(port string) bool {
	return strings.HasSuffix(string(c.local), port) || strings.HasSuffix(string(c.peer.local), port)
}

// Writes returns the number of writes at this end so far.
func (c *Conn) Writes() int { return int(c.writes.Load()) }

// Break resets the connection. What has been sent still arrives.
func (c *Conn) Break() {
	c.host.n.change(func() {
		for _, end := range []*Conn{c, c.peer} {
			end.reset = true
			end.send(segment{end: syscall.ECONNRESET})
		}
	})
}

// Hold holds back what is sent at each open end that selects returns true for, until release is called. Other
// connections between the same sites continue, as when TCP waits for a retransmission. selects must not use the network.
func (n *Network) Hold(selects func(*Conn) bool) (release func()) {
	var held []*pipe
	n.change(func() {
		for _, c := range n.conns {
			if selects(c) {
				c.out.holds++
				held = append(held, c.out)
			}
		}
	})
	return func() {
		n.change(func() {
			for _, p := range held {
				p.holds--
			}
		})
	}
}

// Stall holds back what this end sends, until release is called.
func (c *Conn) Stall() (release func()) {
	return c.host.n.Hold(func(open *Conn) bool { return open == c })
}

// Garble damages some of the writes that a site sends or receives on a port, until restore is called. That
// resets the connections that have lost or gained bytes: a control frame, which is a few bytes and their checksum, can
// pass for the header of a huge frame there, which TCP never causes.
func (n *Network) Garble(s Site, port string) (restore func()) {
	n.change(func() { n.at(s).garbled, n.garbledPort = n.at(s).garbled+1, port })
	return func() {
		n.change(func() {
			n.at(s).garbled--
			for _, c := range n.conns {
				if c.shifted && !c.closed && !c.reset {
					c.sever()
				}
			}
		})
	}
}

// received returns a copy of b as the other end will get it: under Garble, perhaps with a flipped bit, cut short, or
// with other bytes in it.
func (c *Conn) received(b []byte) []byte {
	n := c.host.n
	b = bytes.Clone(b)
	if n.at(c.host.site).garbled+n.at(c.peer.host.site).garbled == 0 || len(b) == 0 || !c.OnPort(n.garbledPort) || n.random.IntN(12) > 0 {
		return b
	}
	switch at := n.random.IntN(len(b)); n.random.IntN(6) {
	case 0:
		c.shifted = true
		return b[:at]
	case 1:
		c.shifted = true
		return slices.Insert(b, at, bytes.Repeat([]byte{byte(n.random.Uint32())}, 1+n.random.IntN(40))...)
	default:
		b[at] ^= 1 << n.random.IntN(8)
		return b
	}
}

// Exhaust leaves a site without descriptors for inbound connections, which wait in the backlog until restore is called.
func (n *Network) Exhaust(s Site) (restore func()) {
	n.change(func() { n.at(s).exhausted++ })
	return func() { n.change(func() { n.at(s).exhausted-- }) }
}

// SimulatedSocket implements system.Socket, if the host has Sockets.
func (c *Conn) SimulatedSocket() (tryWrite func([]byte) int) {
	if !c.host.Sockets {
		return nil
	}
	return func(b []byte) int {
		n, _ := c.TryWrite(b)
		return n
	}
}
