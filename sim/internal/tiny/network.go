package tiny

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// packetsMax bounds the messages in flight. Further ones are lost.
const packetsMax = 128

// network holds the messages in flight, in the order in which they were sent.
type network struct {
	packets []packet
	cuts    [scenario.TinyMachinesMax][scenario.TinyMachinesMax]cut // by the positions of the sender and the receiver
}

// A packet is a message in flight, which may arrive from the tick due on. Duplicates share their message.
type packet struct {
	due     uint64
	message *core.Message
}

// A cut makes a link lose some kinds of message, or hold them back, before the tick until.
type cut struct {
	until uint64
	kinds uint64 // a bit set by core.MessageKind
	holds bool
}

const allKinds = 1<<(core.KindTimeoutNow+1) - 1

// send puts a copy of m in flight, and perhaps another that arrives much later.
func (c *cluster) send(m *core.Message) {
	kept := m.Clone()
	c.observer.Sent(m, !c.post(packet{c.now, &kept}))

	if rate := c.scenario.Links.Duplicate; rate != 0 && c.schedule.chance(rate, 10_000) {
		c.post(packet{c.later(c.schedule), &kept})
	}
	if c.scenario.Faults.Has(scenario.FaultStraggle) {
		c.hosts[m.To-1].archive.add(&kept)
	}
}

// post puts a packet in flight, and reports false if it is lost instead.
func (c *cluster) post(p packet) bool {
	n, m := &c.network, p.message
	if link := &n.cuts[m.From-1][m.To-1]; link.until > c.now && link.kinds>>m.Kind&1 != 0 {
		if !link.holds {
			return false
		}
		p.due = max(p.due, link.until)
	}
	if len(n.packets) >= packetsMax {
		return false
	}
	n.packets = append(n.packets, p)
	return true
}

// deliverOne delivers the oldest message that can arrive, or one that overtakes it. It reports whether there was any.
func (c *cluster) deliverOne() bool {
	n := &c.network
	first := 0
	if len(n.packets) > 1 && c.shuffles(c.scenario.Links.Reorder, 10_000) {
		first = c.schedule.below(len(n.packets))
	}

	for k := range n.packets {
		i := (first + k) % len(n.packets)
		p := n.packets[i]
		if h := &c.hosts[p.message.To-1]; p.due <= c.now && (h.replica == nil || h.runs()) {
			n.packets = slices.Delete(n.packets, i, i+1)
			h.receive(p.message)
			return true
		}
	}
	return false
}

// cutLinks applies a cut to the links from the hosts in one bit set to those in another, and to the messages that are in
// flight there. It replaces any earlier cut of those links.
func (c *cluster) cutLinks(from, to uint64, with cut) {
	n := &c.network
	for sender := range c.hosts {
		for receiver := range c.hosts {
			if from>>sender&1 != 0 && to>>receiver&1 != 0 {
				n.cuts[sender][receiver] = with
			}
		}
	}

	inFlight := n.packets
	n.packets = n.packets[:0]
	for _, p := range inFlight {
		if !c.post(p) {
			c.observer.Dropped(p.message)
		}
	}
}

// hasCut reports whether any link still has that cut.
func (n *network) hasCut(wanted cut) bool {
	for i := range n.cuts {
		if slices.Contains(n.cuts[i][:], wanted) {
			return true
		}
	}
	return false
}

// shapeOf returns what remains of a message without its numbers: its kind, and which of its forms it has.
func shapeOf(m *core.Message) uint16 {
	var form uint16
	switch m.Kind {
	case core.KindRequestVote:
		form = bitsOf(m.RequestVote.Pre, m.RequestVote.Transfer)
	case core.KindRequestVoteResponse:
		form = bitsOf(m.RequestVoteResponse.Pre, m.RequestVoteResponse.Granted)
	case core.KindAppendEntries:
		a := &m.AppendEntries
		form = bitsOf(len(a.Entries) > 0, a.Found != 0, a.Prev.Index == 0)
	case core.KindAppendEntriesResponse:
		a := &m.AppendEntriesResponse
		form = bitsOf(a.Reject, a.Missing, a.Match > a.Prev)
	case core.KindInstallSnapshot:
		form = bitsOf(m.InstallSnapshot.Offset == 0)
	case core.KindInstallSnapshotResponse:
		form = bitsOf(m.InstallSnapshotResponse.Match > 0)
	}
	return uint16(m.Kind)<<3 | form
}

// An archive keeps a sample of each shape of message that was ever sent to a host.
type archive []sample

// A sample has up to sampleOld messages of one shape from any time, followed by a recent one.
type sample struct {
	shape    uint16
	count    uint64 // of all messages with this shape
	messages []*core.Message
}

const sampleOld = 3

func (a *archive) add(m *core.Message) {
	shape := shapeOf(m)
	i := slices.IndexFunc(*a, func(s sample) bool { return s.shape == shape })
	if i < 0 {
		i = len(*a)
		*a = append(*a, sample{shape: shape})
	}

	s := &(*a)[i]
	s.count++
	if len(s.messages) <= sampleOld {
		s.messages = append(s.messages, m)
		return
	}
	// This is reservoir sampling. A hash stands in for its random number, which would fill the tape.
	slot := digest.Finish(digest.Word(uint64(shape), s.count)) % s.count
	s.messages[min(slot, sampleOld)] = m
}

// draw returns one of the messages, or nil if there is none. Each shape is equally likely.
func (a archive) draw(d dice) *core.Message {
	if len(a) == 0 {
		return nil
	}
	return oneOf(d, oneOf(d, a...).messages...)
}
