package netsim

import "github.com/seaworthy-raft/seaworthy/internal/choice"

// A clogged link accepts packets and holds them at its far end until it is unclogged. Their fates are drawn and their
// latency runs as usual. On release, packets whose time has passed arrive at once, in the order sent, and the others at
// their own time. A clog loses nothing, unless it would have to hold more than the link's QueueBytes. It does not hold
// packets that were already in flight.
//
// A link can be clogged by itself, through its sender, and through its receiver. It is open when none of these applies.

// A Released is a packet that a clog has held, with its arrival.
type Released struct {
	Packet
	Delivery
}

// heldLeast is the minimum size that a held packet counts for in QueueBytes: about the memory that it takes here.
const heldLeast = 64 // bytes

// held is an element of a link's list, or of the free list.
type held struct {
	Released
	next int32
}

// Clog holds all packets sent over a link from now on.
func (n *Network) Clog(from, to End) { n.link(from, to).closed |= clogged }

// Unclog undoes Clog. If the link is then open, its packets are appended to out, in the order
// in which they must be scheduled.
func (n *Network) Unclog(now uint64, from, to End, out []Released) []Released {
	return n.unclog(now, n.link(from, to), clogged, out)
}

// ClogEnd holds all packets sent to or from an end from now on.
func (n *Network) ClogEnd(e End) {
	for other := range End(n.ends) {
		n.link(e, other).closed |= cloggedFrom
		n.link(other, e).closed |= cloggedTo
	}
}

// UnclogEnd undoes ClogEnd. Packets are appended to out as by Unclog, link by link. A link
// stays clogged while its other end is.
func (n *Network) UnclogEnd(now uint64, e End, out []Released) []Released {
	for other := range End(n.ends) {
		out = n.unclog(now, n.link(e, other), cloggedFrom, out)
		out = n.unclog(now, n.link(other, e), cloggedTo, out)
	}
	return out
}

// Clogged reports whether any link is clogged, and so may hold packets.
func (n *Network) Clogged() bool {
	for i := range n.links {
		if n.links[i].closed&^cut != 0 {
			return true
		}
	}
	return false
}

// A Swizzle is a plan to clog ends one after another, and to unclog them in a different order. In between, some links
// are open again while others of the same ends are not.
type Swizzle struct {
	Clog, Unclog []End
}

// DrawSwizzle draws a Swizzle for some of the ends below n.
func DrawSwizzle(src *Source, st choice.Stream, n int) Swizzle {
	ends := drawOrder(src, st, n)
	s := Swizzle{Clog: ends[:1+src.Choose(st, n)]}
	s.Unclog = append(s.Unclog, s.Clog...)
	choice.Shuffle(src, st, s.Unclog)
	return s
}

func (n *Network) unclog(now uint64, l *link, why closed, out []Released) []Released {
	l.closed &^= why
	if l.closed&^cut != 0 {
		return out
	}
	return n.release(now, l, out)
}

// hold keeps the deliveries of a packet, and reports whether the packet fit. If the first delivery does not fit, the
// copy is dropped too.
func (n *Network) hold(l *link, p Packet, deliveries []Delivery) (kept bool) {
	size := uint64(max(p.Size, heldLeast))
	for i, d := range deliveries {
		if l.first >= 0 && l.heldBytes+size > l.QueueBytes {
			n.counts[FaultOverflow]++
			break
		}
		if i == 0 {
			n.counts[FaultClog]++
			kept = true
		}
		at := n.free
		if at >= 0 {
			n.free = n.held[at].next
		} else {
			at = int32(len(n.held))
			n.held = append(n.held, held{})
		}
		n.held[at] = held{Released{p, d}, -1}
		if l.first < 0 {
			l.first = at
		} else {
			n.held[l.last].next = at
		}
		l.last = at
		l.heldBytes += size
	}
	return kept
}

// release empties a link's list.
func (n *Network) release(now uint64, l *link, out []Released) []Released {
	for at := l.first; at >= 0; {
		h := &n.held[at]
		h.At = max(h.At, now)
		out = append(out, h.Released)
		next := h.next
		h.next, n.free = n.free, at
		at = next
	}
	l.first, l.last, l.heldBytes = -1, -1, 0
	return out
}
