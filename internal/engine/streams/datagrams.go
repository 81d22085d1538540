package streams

import (
	"bytes"
	"net"
	"os"
	"slices"
	"time"
)

// A Port sends and receives datagrams. Like those of UDP, they can overtake each other, and are dropped without notice:
// across a cut, when nobody has bound their address, and when Options.BufferBytes are waiting there.
type Port struct {
	host     *Host
	address  string
	queue    []datagram // in the order of arrival
	bytes    int
	closed   bool
	deadline time.Time
	changed  signal
}

type datagram struct {
	arrival time.Time
	from    string
	data    []byte
}

// datagramOverhead is what a datagram takes of a buffer besides its data.
const datagramOverhead = 64

// SetLoss sets the percentage of the datagrams between sites that are lost. As many are duplicated, and as many are late.
func (n *Network) SetLoss(percent int) { n.change(func() { n.lossPercent = percent }) }

// Bind opens a port. It returns nil if the address is in use.
func (h *Host) Bind(address string) *Port {
	n := h.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.port(address) != nil {
		return nil
	}

	p := &Port{host: h, address: address, closed: h.dead}
	if !h.dead {
		n.ports = append(n.ports, p)
	}
	return p
}

// Bound reports whether any process has a port at an address.
func (h *Host) Bound(address string) bool {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	return h.n.port(address) != nil
}

func (n *Network) port(address string) *Port {
	for _, p := range n.ports {
		if p.address == address {
			return p
		}
	}
	return nil
}

// Send sends a datagram, whose receiver sees the address from. It never waits.
func (p *Port) Send(from, to string, b []byte) error {
	n := p.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.closed {
		return net.ErrClosed
	}
	target := n.port(to)
	if target == nil || n.cut[path{p.host.site, target.host.site}] > 0 {
		return nil
	}

	here, there := p.host.site, target.host.site
	n.record(here, there, b)
	strikes := func() bool { return here != there && n.random.IntN(100) < n.lossPercent }
	copies := 1
	if strikes() {
		copies = 0
	} else if strikes() {
		copies = 2
	}
	for range copies {
		latency := n.latency() + max(n.at(here).delay, n.at(there).delay)
		if strikes() {
			latency += time.Duration(n.random.Int64N(int64(time.Second) >> n.random.IntN(8)))
		}
		target.enqueue(datagram{arrival: time.Now().Add(latency), from: from, data: bytes.Clone(b)})
	}
	return nil
}

func (p *Port) enqueue(d datagram) {
	if limit := p.host.n.options.BufferBytes; limit > 0 && p.bytes >= limit {
		return
	}
	i := len(p.queue)
	for i > 0 && p.queue[i-1].arrival.After(d.arrival) {
		i--
	}
	p.queue = slices.Insert(p.queue, i, d)
	p.bytes += len(d.data) + datagramOverhead
	p.changed.broadcast()
}

// Receive waits for the next datagram.
func (p *Port) Receive() (data []byte, from string, err error) {
	n := p.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		until := p.deadline
		switch {
		case p.closed:
			return nil, "", net.ErrClosed
		case passed(until):
			return nil, "", os.ErrDeadlineExceeded
		case len(p.queue) == 0:
		case passed(p.queue[0].arrival):
			d := p.queue[0]
			p.queue = p.queue[1:]
			p.bytes -= len(d.data) + datagramOverhead
			return d.data, d.from, nil
		case until.IsZero() || p.queue[0].arrival.Before(until):
			until = p.queue[0].arrival
		}
		n.wait(&p.changed, until, nil)
	}
}

// SetDeadline sets the time from which Receive fails.
func (p *Port) SetDeadline(t time.Time) {
	p.host.n.mu.Lock()
	defer p.host.n.mu.Unlock()
	p.deadline = t
	p.changed.broadcast()
}

// Close frees the address.
func (p *Port) Close() error {
	p.host.n.mu.Lock()
	defer p.host.n.mu.Unlock()
	p.close()
	return nil
}

func (p *Port) close() {
	n := p.host.n
	n.ports = slices.DeleteFunc(n.ports, func(open *Port) bool { return open == p })
	p.closed = true
	p.queue = nil
	p.changed.broadcast()
}
