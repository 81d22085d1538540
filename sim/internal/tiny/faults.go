package tiny

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A Fault describes one that has struck.
type Fault struct {
	Kind scenario.FaultKind
	Host int // the position of its victim
	What string
	// A fault that lasts ends at the tick Until, or earlier if InEffect returns false. Other faults have neither.
	Until    uint64
	InEffect func() bool
}

// A situation is what remains of an event without its numbers. A run sees a few hundred different ones.
type situation struct {
	input      input
	outputs    outputs
	role       core.Role
	conditions uint16 // what the event has changed, and what is unfinished at the replica
}

// An input is the kind of an event, with the shape of its message or the kind of its task.
type input struct {
	kind   inputKind
	detail uint16
}

type inputKind uint8

const (
	inputTick inputKind = iota
	inputStart
	inputMessage
	inputSync
	inputTask
	inputCommand
	inputRead
	inputOperator
	inputCall
)

// outputs is the set of the kinds of message, write and core.Event that an event has produced.
type outputs uint64

func (o *outputs) addMessage(m *core.Message) { *o |= 1 << m.Kind }

func (o *outputs) addWrite(w *replica.Write) {
	*o |= outputs(bitsOf(w.Truncate != 0, w.Reset, len(w.Entries) > 0, w.ChunkSet && w.Chunk.Last, w.PublishSet)) << 16
}

func (o *outputs) addEvent(e core.Event) { *o |= 1 << (32 + e.Kind) }

// bitsOf returns a number with one bit for each condition.
func bitsOf(conditions ...bool) (set uint16) {
	for i, holds := range conditions {
		if holds {
			set |= 1 << i
		}
	}
	return set
}

func (s situation) hash() uint64 {
	rest := uint64(s.input.kind)<<48 | uint64(s.input.detail)<<32 | uint64(s.role)<<16 | uint64(s.conditions)
	return digest.Finish(digest.Word(uint64(s.outputs), rest))
}

// faults decides when something strikes, and what.
type faults struct {
	// rarity is such that a situation is struck once in rarity times n, at its nth occurrence in the run.
	rarity uint32
	// occurrences counts the situations by their hash, up to 255. Those that collide share a count.
	occurrences [1 << 12]uint8
	weights     *choice.Weights // of the strikes
	// patience is the number of ticks without a leader after which all faults end. After twice as many, no new ones strike.
	// Without that, most runs would hardly commit anything.
	patience uint64
}

// A strike is one of scenario.TinyFaults, by its position there, or else one of these.
const (
	strikeHeal       = len(scenario.TinyFaults) + iota // all faults end at once
	strikeRequest                                      // a request of the kinds that the run favors
	strikeAnyRequest                                   // a request of any kind
	strikes
)

func newFaults(s *scenario.Scenario, swarm dice) faults {
	weights := make([]uint32, strikes)
	for i, kind := range scenario.TinyFaults {
		weight := oneOf[uint32](swarm, 1, 1, 4)
		switch kind {
		case scenario.FaultStraggle:
			weight *= 2 // it has many shapes to choose from
		case scenario.FaultIsolate:
			weight *= 3 // it is the surest way to logs that differ
		}
		if s.Faults.Has(kind) {
			weights[i] = weight
		}
	}
	weights[strikeHeal] = drawWeight(swarm)
	weights[strikeRequest] = 1 + drawWeight(swarm)
	weights[strikeAnyRequest] = drawWeight(swarm)
	return faults{
		rarity:   oneOf[uint32](swarm, 10, 4, 2),
		weights:  choice.NewWeights(weights...),
		patience: uint64(s.ElectionTicks) * oneOf[uint64](swarm, 8, 2, 1, 1, 1),
	}
}

// drawWeight returns how much a run favors one thing over its like. Two runs in five do without it.
func drawWeight(swarm dice) uint32 { return oneOf[uint32](swarm, 0, 0, 1, 1, 4) }

// ageTimeouts is the number of election timeouts after which the situations of a run count less. Otherwise its later
// part, in which the replicas have the richest history, would have hardly any faults.
const ageTimeouts = 10

// paceFaults is called at each tick. It keeps the faults from dying down, and from leaving the cluster without a leader.
func (c *cluster) paceFaults() {
	f := &c.faults
	if c.now%(ageTimeouts*uint64(c.scenario.ElectionTicks)) == 0 {
		for i := range f.occurrences {
			f.occurrences[i] /= 4
		}
	}
	if leaderless := c.now - c.ledAt; leaderless%f.patience == 0 {
		c.heal()
	}
}

// maybeStrike follows each event at h. Most strikes hit h, and some come in bursts.
func (c *cluster) maybeStrike(h *host, s situation) {
	f := &c.faults
	n := &f.occurrences[s.hash()%uint64(len(f.occurrences))]
	if *n < 255 {
		*n++
	}
	if c.now-c.ledAt >= 2*f.patience || !h.dice.chance(1, f.rarity*uint32(*n)) {
		return
	}

	d := c.dice("tiny/strike", h.index)
	for more := true; more; more = d.chance(1, 3) {
		victim := h
		if d.chance(1, 4) {
			victim = c.target(d)
		}

		switch strike := d.pick(f.weights); strike {
		case strikeHeal:
			c.heal()
		case strikeRequest:
			c.request(victim, d)
		case strikeAnyRequest:
			oneOf(d, requestKinds[:]...)(victim, d)
		default:
			c.inject(scenario.TinyFaults[strike], victim, d)
			// What a replica does during its fault is what the others lack afterwards.
			for d.chance(1, 2) {
				c.request(victim, d)
			}
		}
	}
}

// inject injects a fault at h, if the scenario has that kind.
func (c *cluster) inject(kind scenario.FaultKind, h *host, d dice) {
	if !c.scenario.Faults.Has(kind) || !c.observer.Step() {
		return
	}

	switch kind {
	case scenario.FaultIsolate, scenario.FaultSplit, scenario.FaultOneWay, scenario.FaultLoss, scenario.FaultMatrix:
		c.partition(kind, h, d)
	case scenario.FaultClog:
		c.delaySent(h, d)
	case scenario.FaultStraggle:
		c.repeatOld(h, d)
	case scenario.FaultDiskStall:
		c.stall(kind, h, &h.diskStalledUntil, d)
	case scenario.FaultApplyStall:
		c.stall(kind, h, &h.machineStalledUntil, d)
	case scenario.FaultPause:
		c.stall(kind, h, &h.pausedUntil, d)
	case scenario.FaultCrash, scenario.FaultPowerOne, scenario.FaultDiskTail:
		h.stop(kind != scenario.FaultCrash, kind == scenario.FaultDiskTail, d)
	}
}

// partition cuts links of h for a while.
func (c *cluster) partition(kind scenario.FaultKind, h *host, d dice) {
	all := uint64(1)<<len(c.hosts) - 1
	from := uint64(1) << h.index
	to := all &^ from
	with := cut{until: c.later(d), kinds: allKinds, holds: d.chance(1, 3)}
	bothWays := true

	switch kind {
	case scenario.FaultIsolate:
		// It may still reach those that cannot help it to a quorum. They then hear from both sides.
		if h.replica != nil && d.chance(3, 4) {
			to &^= h.nonVoters()
		}
	case scenario.FaultSplit:
		from |= d.between(0, all)
		to = all &^ from
	case scenario.FaultOneWay:
		bothWays = false
		if d.chance(1, 2) {
			from, to = to, from
		}
	case scenario.FaultLoss:
		with.kinds &^= d.between(0, allKinds)
	case scenario.FaultMatrix:
		bothWays = false
		to &= 1 << d.below(c.installed)
	}
	if from == 0 || to == 0 {
		return
	}

	which, links, fate := "messages", "from %s to %s", "lost"
	if with.kinds != allKinds {
		which = "some kinds of message"
	}
	if bothWays {
		links = "between %s and %s"
	}
	if with.holds {
		fate = "held back"
	}
	c.observer.Struck(&Fault{Kind: kind, Host: h.index, Until: with.until, InEffect: func() bool { return c.network.hasCut(with) },
		What: which + " " + fmt.Sprintf(links, show.Set(from), show.Set(to)) + " are " + fate})

	c.cutLinks(from, to, with)
	if bothWays {
		c.cutLinks(to, from, with)
	}

	// A leader whose clock has stopped does not step down, and so leads beside its successor.
	if !c.clocksAgree() && d.chance(1, 2) {
		c.stall(scenario.FaultClockStop, h, &h.clockStoppedUntil, d)
	}
}

// nonVoters returns the machines that have no vote in the configuration of a running replica, as a bit set.
func (h *host) nonVoters() (set uint64) {
	members := h.replica.Core().Configuration()
	for i := range h.c.hosts {
		if !members.Votes(h.c.hosts[i].id) {
			set |= 1 << i
		}
	}
	return set
}

// delaySent delays the messages from h that are in flight. Its later ones overtake them, even those of its next process.
func (c *cluster) delaySent(h *host, d dice) {
	due, delayed := c.later(d), false
	for i := range c.network.packets {
		if p := &c.network.packets[i]; p.message.From == h.id {
			p.due = due
			delayed = true
		}
	}
	if delayed {
		c.observer.Struck(&Fault{Kind: scenario.FaultClog, Host: h.index, What: "the messages in flight from " + h.name() + " are delayed"})
	}
}

// repeatOld makes an old message to h the next one to arrive.
func (c *cluster) repeatOld(h *host, d dice) {
	m := h.archive.draw(d)
	if m == nil || len(c.network.packets) >= packetsMax {
		return
	}
	c.network.packets = slices.Insert(c.network.packets, 0, packet{c.now, m})
	c.observer.Struck(&Fault{Kind: scenario.FaultStraggle, Host: h.index, What: "an old " + m.Name() + " is on its way to " + h.name()})
}

// stall stops a part of a running process for a while. end is the field of h that says for how long.
func (c *cluster) stall(kind scenario.FaultKind, h *host, end *uint64, d dice) {
	if h.replica == nil {
		return
	}
	until := c.later(d)
	*end = until
	c.observer.Struck(&Fault{Kind: kind, Host: h.index, What: h.name(), Until: until,
		InEffect: func() bool { return h.replica != nil && *end == until }})
}

// heal ends all faults at once, when the replicas differ most and nothing has been repaired.
func (c *cluster) heal() {
	clear(c.network.cuts[:])
	for i := range c.network.packets {
		c.network.packets[i].due = 0
	}
	for i := range c.hosts {
		h := &c.hosts[i]
		h.downUntil = 0
		h.diskStalledUntil = 0
		h.machineStalledUntil = 0
		h.pausedUntil = 0
		h.clockStoppedUntil = 0
	}
}

func (h *host) name() string { return show.Replica(uint64(h.id)) }
