// Package netsim simulates an unreliable network. It decides whether and when packets arrive, whatever they contain,
// and injects loss, duplication, reordering, corruption, partitions and limited bandwidth.
//
// A [Network] connects numbered ends by directed links. A [Link] sets latency and bandwidth, a [Rule] the faults of
// single packets, and a [Matrix] a partition. A clogged link holds its packets back until it is released. A [Conn]
// models a client's TCP connection, which keeps its order but may be delayed or cut.
//
// The package has no clock and no event queue. Each call takes the current virtual time, in nanoseconds, and returns
// the time at which a packet arrives; the caller schedules that arrival. All random decisions come from a [Source].
// Each link has its own decision streams, so what happens on one link does not change the decisions on another.
//
// # Source files
//
// In an order for reading:
//
//	network.go    Network, and the path of a packet through it
//	link.go       the latency, bandwidth and queue of one link
//	rule.go       the faults of single packets
//	partition.go  Matrix, and the shapes of partitions
//	clog.go       holding packets back, and releasing them
//	conn.go       a client's connection
//	fault.go      the kinds of faults, and their counts
//	source.go     the source of random decisions
package netsim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// An End is an endpoint of a network. Ends are numbered from 0.
type End uint8

// EndsMax is the largest number of ends: one row of a Matrix is a 64-bit word.
const EndsMax = 64

// A Packet is what the network needs to know about a packet. Handle is for the sender's own use, and is returned with
// packets that were held. Kind must be below 64, and lets a rule cover only some packets.
type Packet struct {
	From, To End
	Kind     uint8
	Size     uint32 // bytes
	Handle   uint64
}

// Delivery is one arrival of a packet.
type Delivery struct {
	At     uint64
	Copy   bool // the second arrival of a duplicated packet
	Damage Damage
}

// A Network is the set of links between some ends. Once Send has returned a Delivery for a packet, nothing in the
// network affects it any more: even after a partition or a heal, it arrives at that time, which may be tens of seconds
// later.
type Network struct {
	src    *Source
	ends   int
	links  []link // from*ends + to
	rules  []ruleInForce
	held   []held
	free   int32 // first unused element of held, or -1
	holds  bool  // after a Send without delivery: whether the packet is held
	lost   Fault // if it is not held, why it was lost
	counts Counts
}

// New returns a network with the given number of ends, at most EndsMax, whose links are all
// like l. It has no rules, no partition and no clog.
func New(src *Source, l Link, ends int) *Network {
	if ends < 1 || ends > EndsMax {
		panic(fmt.Sprintf("netsim: %d ends, want 1 to %d", ends, EndsMax))
	}
	n := &Network{src: src, ends: ends, links: make([]link, ends*ends), free: -1}
	for i := range n.links {
		n.links[i].rule = noRule
		n.links[i].first, n.links[i].last = -1, -1
		n.links[i].set(l)
	}
	return n
}

// SetLink changes a link for packets sent from now on.
func (n *Network) SetLink(from, to End, l Link) { n.link(from, to).set(l) }

// SetRules replaces the rules, for packets sent from now on. If several rules cover a packet,
// the first one applies.
func (n *Network) SetRules(rules ...Rule) {
	n.rules = n.rules[:0]
	for i := range rules {
		n.rules = append(n.rules, rules[i].inForce())
	}
	for i := range n.links {
		l := &n.links[i]
		l.rule = noRule
		for r := len(n.rules) - 1; r >= 0; r-- {
			if n.rules[r].Links.Open(End(i/n.ends), End(i%n.ends)) {
				l.rule = int16(r)
			}
		}
	}
}

// Partition loses every packet sent from now on over a link that is not in open. Ends beyond
// the matrix stay connected with all others; nil opens all links.
func (n *Network) Partition(open Matrix) {
	for i := range n.links {
		l := &n.links[i]
		from, to := End(i/n.ends), End(i%n.ends)
		l.closed &^= cut
		if int(from) < len(open) && int(to) < len(open) && !open.Open(from, to) {
			l.closed |= cut
		}
	}
}

// Send gives a packet to its link, and stores its arrivals in out. It returns their number, from 0 to 2. If there are
// none, Holds reports whether the packet may still arrive later.
func (n *Network) Send(now uint64, p Packet, out *[2]Delivery) int {
	if int(p.To) >= n.ends {
		n.badEnd(p.To)
	}
	l := &n.links[int(p.From)*n.ends+int(p.To)]
	if l.closed&cut != 0 {
		n.counts[FaultPartition]++
		n.holds, n.lost = false, FaultPartition
		return 0
	}
	if !l.open {
		n.openStreams(l, p)
	}
	at := now
	if l.BytesPerSecond != 0 {
		sent, ok := l.transmit(now, p.Size, &n.counts)
		if !ok {
			n.holds, n.lost = false, FaultOverflow
			return 0
		}
		at = sent
	}
	at += l.Base
	var v verdict
	if l.rule != noRule {
		v = n.judge(l, p)
		if v.fate == fateLost {
			n.holds, n.lost = false, FaultLoss
			return 0
		}
	}
	if l.Jitter != 0 {
		at += l.Jitter * uint64(n.src.Choose(l.jitter, choice.AlternativesMax)) / choice.AlternativesMax
	}
	if l.Ordered && v.late == 0 {
		at = max(at, l.latest)
		l.latest = at
	}
	out[0] = Delivery{At: at + v.late, Damage: v.damage}
	count := 1
	if v.fate == fateDuplicated {
		out[1] = Delivery{At: at + v.copyLate, Copy: true}
		count = 2
	}
	if l.closed != 0 {
		n.holds, n.lost = n.hold(l, p, out[:count]), FaultOverflow
		return 0
	}
	return count
}

// Holds reports whether a clog holds the packet of the last Send, which had no delivery. Unclog, UnclogEnd or Heal will
// release the packet, and until then its Handle stays in use. If the packet was duplicated, its copy is released right
// after it, unless the copy did not fit.
func (n *Network) Holds() bool { return n.holds }

// Lost returns why the packet of the last Send, which had no delivery and is not held, was
// lost: FaultPartition, FaultLoss or FaultOverflow.
func (n *Network) Lost() Fault { return n.lost }

// Heal makes the links reliable for packets sent from now on. None is lost, duplicated, corrupted or late, and each
// takes less than latencyMax, which must be at least 1, plus the time that it waits for bandwidth. The bandwidth limit
// stays, but its queue becomes unbounded, because a replica that catches up may need more bytes than the queue held. On
// an Ordered link, new packets may overtake those sent before Heal.
//
// Held packets are appended to out as by Unclog, each with an arrival before now+latencyMax. Rules, links and
// partitions may be set again later.
func (n *Network) Heal(now, latencyMax uint64, out []Released) []Released {
	if latencyMax == 0 {
		panic("netsim: Heal with latencyMax 0")
	}
	n.SetRules()
	n.Partition(nil)
	for i := range n.links {
		l := &n.links[i]
		l.heal(latencyMax)
		l.closed = 0
		start := len(out)
		out = n.release(now, l, out)
		for j := start; j < len(out); j++ {
			out[j].At = min(out[j].At, now+latencyMax-1)
		}
	}
	return out
}

// Order keeps the packets of each link in order from now on, as TCP does.
func (n *Network) Order() {
	for i := range n.links {
		n.links[i].Ordered = true
	}
}

// Counts returns the faults injected so far. A Conn may add its faults here too.
func (n *Network) Counts() *Counts { return &n.counts }

func (n *Network) link(from, to End) *link {
	if int(to) >= n.ends {
		n.badEnd(to)
	}
	return &n.links[int(from)*n.ends+int(to)]
}

//go:noinline
func (n *Network) badEnd(e End) {
	panic(fmt.Sprintf("netsim: end %d of a network with %d", e, n.ends))
}

// openStreams runs at a link's first packet, because most links of a large network never carry
// one.
func (n *Network) openStreams(l *link, p Packet) {
	from, to := uint64(p.From), uint64(p.To)
	l.fate = n.src.Stream("net/fate", from, to)
	l.jitter = n.src.Stream("net/jitter", from, to)
	l.detail = n.src.Stream("net/detail", from, to)
	l.open = true
}
