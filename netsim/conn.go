package netsim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// Clients use connections instead of packets. What one side sends arrives in order, once and intact, or not at all: the
// only faults are delays and cuts. Each side learns of a cut at its own time. Of the data in flight at a cut,
//
//   - either all still arrives, and each side learns of the cut after the last of it, so that a request may be executed
//     although its sender never gets the reply;
//   - or nothing arrives that was due after the cut.

// Side is one of the two ends of a connection.
type Side uint8

const (
	Client Side = iota
	Server
)

// Other returns the other side.
func (s Side) Other() Side { return 1 - s }

// A ConnRule describes how a connection behaves.
type ConnRule struct {
	Base, Jitter uint64 // latency, as in Link

	// Relative frequencies of what happens to each piece of data. All 0 means always on time.
	OnTime, Delayed, Cut uint32

	// Delay is the longest extra delay of a piece of data, in nanoseconds. Each doubling from 1 ms up is equally
	// likely. Later data arrives after it.
	Delay uint64
}

// A Conn is a connection between one client and one server, which can be reopened after a cut. It must not be copied
// after first use.
type Conn struct {
	src    *Source
	counts *Counts
	rule   ConnRule
	odds   *choice.Weights // nil: always on time

	fate, jitter, detail choice.Stream

	epoch uint32
	open  bool
	// latest[s] is the time of the last arrival at side s, told[s] the time at which s learns
	// of the cut.
	latest, told [2]uint64
	// goneAfter[e%epochsKept]: data sent in epoch e does not arrive after this time.
	goneAfter [epochsKept]uint64
}

const (
	// epochsKept is the number of epochs, the current one included, whose data may still
	// arrive.
	epochsKept  = 8
	never       = 1<<64 - 1
	millisecond = 1_000_000
)

// Sent says what happened to a piece of data.
type Sent uint8

const (
	SentOK      Sent = iota // it arrives, unless the connection is cut first
	SentThenCut             // the connection is cut; what was sent so far arrives
	SentCut                 // the connection is cut, and this piece and all others in flight are lost
	SentClosed              // the connection was closed already
)

// NewConn returns a closed connection. client and server name its decision streams. Its faults are counted in counts,
// which may be those of a Network.
func NewConn(src *Source, counts *Counts, client, server uint64) Conn {
	return Conn{
		src:    src,
		counts: counts,
		fate:   src.Stream("conn/fate", client, server),
		jitter: src.Stream("conn/jitter", client, server),
		detail: src.Stream("conn/detail", client, server),
	}
}

// SetRule changes how the connection behaves from now on.
func (c *Conn) SetRule(r ConnRule) {
	if r.Base > DelayMax || r.Jitter > DelayMax || r.Delay > DelayMax {
		panic(fmt.Sprintf("netsim: connection with delays beyond %d: %+v", uint64(DelayMax), r))
	}
	c.rule = r
	c.odds = nil
	if r.Delayed != 0 || r.Cut != 0 {
		c.odds = choice.NewWeights(r.OnTime, r.Delayed, r.Cut)
	}
}

// Open opens the connection, unless it is open, and returns its epoch, which identifies
// everything sent until the next cut.
func (c *Conn) Open() uint32 {
	if !c.open {
		c.open = true
		c.epoch++
		c.latest = [2]uint64{}
		c.goneAfter[c.epoch%epochsKept] = never
	}
	return c.epoch
}

// IsOpen reports whether the connection has been opened and not cut since.
func (c *Conn) IsOpen() bool { return c.open }

// Epoch returns the epoch of the last Open.
func (c *Conn) Epoch() uint32 { return c.epoch }

// Send sends a piece of data from one side, and returns when it is due at the other. At that time the caller must ask
// Arrives whether it does arrive. After SentThenCut and SentCut, the caller must notify both sides at the times that
// Told returns.
func (c *Conn) Send(now uint64, from Side) (at uint64, s Sent) {
	if !c.open {
		return 0, SentClosed
	}
	at = now + c.latency()
	if c.odds != nil {
		switch c.src.Pick(c.fate, c.odds) {
		case 1:
			at += c.src.ChooseLog(c.detail, millisecond, max(c.rule.Delay, millisecond))
			c.counts[FaultConnDelay]++
		case 2:
			if c.src.Chance(c.detail, 1, 2) {
				c.cut(now, now)
				return 0, SentCut
			}
			at = c.arrive(from.Other(), at)
			c.cut(now, never)
			return at, SentThenCut
		}
	}
	return c.arrive(from.Other(), at), SentOK
}

// Cut cuts the connection, and draws whether the data in flight still arrives. It reports false if the connection was
// not open. Otherwise the caller must notify both sides at the times that Told returns.
func (c *Conn) Cut(now uint64) bool {
	if !c.open {
		return false
	}
	goneAfter := uint64(never)
	if c.src.Chance(c.detail, 1, 2) {
		goneAfter = now
	}
	c.cut(now, goneAfter)
	return true
}

// Told returns when a side learns of the last cut.
func (c *Conn) Told(side Side) uint64 { return c.told[side] }

// Arrives reports whether data that was sent in the given epoch, and is due at the given time, does arrive. Call it
// when that time has come.
func (c *Conn) Arrives(epoch uint32, at uint64) bool {
	return c.epoch-epoch < epochsKept && at <= c.goneAfter[epoch%epochsKept]
}

// Heal makes the connection reliable from now on: it is never cut or delayed, and its latency is less than latencyMax,
// which must be at least 1. If delayed data would still arrive later than that, new data could not be both fast and in
// order, so Heal cuts the connection and returns true, as Cut does.
func (c *Conn) Heal(now, latencyMax uint64) bool {
	if latencyMax == 0 {
		panic("netsim: Heal with latencyMax 0")
	}
	half := (latencyMax - 1) / 2
	r := ConnRule{Base: c.rule.Base, Jitter: c.rule.Jitter}
	if r.Base+r.Jitter >= latencyMax {
		r.Base, r.Jitter = min(r.Base, half), min(r.Jitter, half)
	}
	c.SetRule(r)
	if c.open && max(c.latest[Client], c.latest[Server]) >= now+latencyMax {
		c.cut(now, now)
		return true
	}
	return false
}

func (c *Conn) cut(now, goneAfter uint64) {
	c.open = false
	c.counts[FaultConnCut]++
	c.goneAfter[c.epoch%epochsKept] = goneAfter
	for side := range c.told {
		c.told[side] = now + c.latency()
		if goneAfter == never {
			c.told[side] = max(c.told[side], c.latest[side])
		}
	}
}

func (c *Conn) latency() uint64 {
	if c.rule.Jitter == 0 {
		return c.rule.Base
	}
	return c.rule.Base + c.rule.Jitter*uint64(c.src.Choose(c.jitter, choice.AlternativesMax))/choice.AlternativesMax
}

// arrive returns when data that takes until when arrives at a side, after everything sent
// before it.
func (c *Conn) arrive(at Side, when uint64) uint64 {
	c.latest[at] = max(c.latest[at], when)
	return c.latest[at]
}
