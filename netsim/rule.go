package netsim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// The fault model. The network is unreliable but not malicious. It does at most one of these to a packet:
//
//   - lose it;
//   - deliver it twice, but never more often. The copy arrives between a microsecond and Straggle after the original,
//     with each doubling of that delay equally likely, so it may come immediately or a term later;
//   - delay it by up to Reorder, so that it arrives after some that were sent later;
//   - make it a straggler, which arrives up to Straggle later. That may be tens of seconds, whatever has happened in
//     the meantime;
//   - flip between one and eight bits of one byte. The receiver must detect that when it decodes the packet.
//
// In addition, all packets of a link may be affected by a partition (partition.go), a clog (clog.go), or a lack of
// bandwidth or queue space (link.go). A packet passes these stages in order: a partition loses it, a full queue drops
// it, it waits for bandwidth, its fate is drawn, latency is added, and a clog holds it.
//
// The network never invents a packet, delivers one to the wrong end, corrupts more than one byte of it, or notifies
// either end of a fault. The fate is one decision, drawn first for every packet that a rule covers. The delay or the
// corruption is drawn only if the fate needs it.

// packetFate is what happens to a packet.
type packetFate uint8

const (
	fateOnTime packetFate = iota
	fateLost
	fateDuplicated
	fateReordered
	fateStraggling
	fateCorrupted
)

// Weights are the relative frequencies of the fates.
type Weights struct {
	OnTime, Lost, Duplicated, Reordered, Straggling, Corrupted uint32
}

// A Rule describes packet faults: which packets it covers, and how likely each fate is for them.
type Rule struct {
	Links Matrix // the links that it covers; nil covers none
	Kinds uint64 // bit k for packets of kind k; 0 is all kinds

	Weights  Weights // not all 0
	Reorder  uint64  // the longest delay of a reordered packet, in nanoseconds
	Straggle uint64  // the longest delay of a straggler or a copy, in nanoseconds
}

// verdict is what a rule decides for one packet.
type verdict struct {
	fate     packetFate
	late     uint64 // extra delay of a reordered or straggling packet
	copyLate uint64 // extra delay of a duplicated packet's copy
	damage   Damage
}

// A Damage is the corruption of one byte in flight. The zero value changes nothing.
type Damage struct {
	Offset uint32 // of the byte, less than the packet's size
	Mask   uint8  // bits to flip
}

// Do applies the damage to b, the bytes of the packet.
func (d Damage) Do(b []byte) {
	if d.Mask != 0 {
		b[d.Offset] ^= d.Mask
	}
}

const (
	microsecond = 1_000

	// reorderSteps is the number of different delays that a reordered packet may get.
	reorderSteps = 64
)

// ruleInForce is a rule prepared for drawing.
type ruleInForce struct {
	Rule
	odds *choice.Weights
}

func (r *Rule) inForce() ruleInForce {
	if r.Reorder > DelayMax || r.Straggle > DelayMax {
		panic(fmt.Sprintf("netsim: rule with delays %d and %d ns, beyond %d", r.Reorder, r.Straggle, uint64(DelayMax)))
	}
	f := ruleInForce{Rule: *r}
	if f.Kinds == 0 {
		f.Kinds = ^uint64(0)
	}
	w := r.Weights
	f.odds = choice.NewWeights(w.OnTime, w.Lost, w.Duplicated, w.Reordered, w.Straggling, w.Corrupted)
	return f
}

// judge applies the first rule that covers the packet. l.rule is the first rule that covers its
// link.
func (n *Network) judge(l *link, p Packet) verdict {
	for i := int(l.rule); i < len(n.rules); i++ {
		r := &n.rules[i]
		if r.Kinds>>(p.Kind&63)&1 == 0 || (i > int(l.rule) && !r.Links.Open(p.From, p.To)) {
			continue
		}
		fate := packetFate(n.src.Pick(l.fate, r.odds))
		if fate == fateOnTime {
			return verdict{}
		}
		n.counts[faultOf[fate]]++
		return r.details(n.src, l.detail, fate, p.Size)
	}
	return verdict{}
}

// details draws the delay or the damage that goes with the fate.
func (r *Rule) details(src *Source, st choice.Stream, fate packetFate, size uint32) verdict {
	v := verdict{fate: fate}
	switch fate {
	case fateDuplicated:
		v.copyLate = src.ChooseLog(st, microsecond, max(r.Straggle, microsecond))
	case fateReordered:
		v.late = r.Reorder * uint64(1+src.Choose(st, reorderSteps)) / reorderSteps
	case fateStraggling:
		least := max(r.Straggle/64, 1)
		v.late = src.ChooseLog(st, least, max(r.Straggle, least))
	case fateCorrupted:
		if size == 0 {
			return verdict{fate: fateLost} // there is no byte to damage
		}
		v.damage.Offset = uint32(src.ChooseRange(st, 0, uint64(size)-1))
		v.damage.Mask = uint8(1 + src.Choose(st, 255))
	}
	return v
}
