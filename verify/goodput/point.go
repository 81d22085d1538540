// Package goodput is the oracle of the goodput hunt. It draws operating points from seeds, and judges what a cluster has
// served at one. What is possible follows from the drawn costs alone, never from an estimate of the product.
//
// A point has no crash and no partition. Its load runs for [Settling] and then for [Measured], in virtual time. Then its
// leader stops gracefully. Package worker runs it, and verify/cmd/goodput hunts; see README.md.
package goodput

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	// Settling is the time in which a cluster may react to the load and to its slow parties.
	Settling = 6 * time.Second
	// Measured is the time that is judged.
	Measured = 10 * time.Second

	ms = time.Millisecond
	// redisTimeout is the fixed time limit of a Redis command.
	redisTimeout = 1500 * ms
	// usualTimeout stands in for the timeout of a call that has none, or a longer one.
	usualTimeout = 5 * time.Second
	// freeCapacity is the rate that counts as capacity where commands cost nothing.
	freeCapacity = 300.0

	// NarrowCommandBytes is the size of a command, and NarrowRate the bytes per second of a disk or a link, at a point that is Narrow.
	NarrowCommandBytes = 8000
	NarrowRate         = 2e6
	// narrowTimeoutMin leaves time for a queue at such a disk or link.
	narrowTimeoutMin = 1500 * ms
)

// Point is an operating point. Replica 1 leads at first.
type Point struct {
	Seed      uint64
	Replicas  int
	RoundTrip time.Duration
	// Sync is the usual time of an fsync. Each takes between half and twice as long, and with Uneven, one in twenty takes
	// five times as long.
	Sync   time.Duration
	Uneven bool
	// Command and Batch are the times that a healthy state machine takes for each command, and for each batch.
	Command, Batch time.Duration
	// Narrow means that the bandwidth of the disks is the limit, and the state machines cost nothing. With NarrowLinks, that of
	// the links is the limit instead.
	Narrow, NarrowLinks bool
	Parties             []Party
	// Paces, if not nil, has a factor on Command and Batch for each replica. Such a point has no parties.
	Paces []float64

	Call Call
	// At lists the replicas at which calls arrive.
	At []int
	// Timeout is zero for calls without a deadline.
	Timeout time.Duration
	// Load is the rate of writes, as a share of Capacity. With Reads, as many linearizable reads arrive too.
	Load  float64
	Reads bool
	// Burst, if not zero, is the interval at which the calls arrive together.
	Burst     time.Duration
	Operation Operation

	// BystanderTimeout is that of a light client, which calls Submit at a replica at which no other call arrives.
	BystanderTimeout time.Duration
}

// Party is a replica with a slow or broken part.
type Party struct {
	Replica int
	Trouble Trouble
	// Factor says how much slower the part is.
	Factor int
	// Until is when the part recovers, or zero if it never does.
	Until time.Duration
}

// Trouble is what is wrong with a party.
type Trouble string

const (
	SlowMachine Trouble = "slow machine"
	SlowDisk    Trouble = "slow disk"
	HungDisk    Trouble = "hung disk"
	FullDisk    Trouble = "full disk"
)

// Call is the way in which writes reach the cluster.
type Call string

const (
	Submit Call = "Submit"
	// Propose and ProposeAsync follow the leader that a refusal names. The adapters write with Propose.
	Propose      Call = "Propose"
	ProposeAsync Call = "ProposeAsync"
	HTTP         Call = "HTTP"
	Redis        Call = "Redis"
)

// Operation is what an operator does during the measurement.
type Operation string

const (
	NoOperation Operation = ""
	// Transfer moves leadership to a healthy replica.
	Transfer Operation = "transfer"
	// Change adds a learner.
	Change Operation = "change"
)

func pick[T comparable](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// Draw returns the point of a seed.
func Draw(seed uint64) Point {
	r := rand.New(rand.NewPCG(seed, 7))
	p := Point{
		Seed:      seed,
		Replicas:  pick(r, 3, 3, 5),
		RoundTrip: pick(r, 0, 2*ms, 10*ms, 50*ms, 100*ms),
		Sync:      pick(r, ms, 5*ms, 20*ms, 60*ms, 150*ms),
		Uneven:    r.IntN(4) == 0,
		Command:   pick(r, 0, 2*ms, 4*ms, 10*ms, 20*ms),
		Batch:     pick(r, 0, 0, 0, 5*ms, 40*ms),
		Call:      pick(r, Submit, Submit, Submit, Propose, ProposeAsync, HTTP, Redis),
		Load:      pick(r, 0.3, 0.5, 0.7, 2, 4),
		Reads:     r.IntN(4) == 0,
		Burst:     pick(r, 0, 0, 0, 100*ms, 500*ms),
		Operation: pick(r, NoOperation, NoOperation, NoOperation, NoOperation, Transfer, Change),
	}
	if p.Command == 0 {
		p.Load = min(p.Load, 0.7) // such a state machine has no limit
	}
	if p.Command != 0 && r.IntN(3) == 0 {
		p.drawPaces(r)
	} else {
		p.drawParties(r)
	}
	p.drawTimeout(r)

	p.At = []int{pick(r, 1, 2)}
	if r.IntN(3) == 0 {
		p.At = []int{1, 2, 3, 4}[:p.Replicas-1] // the last one is for the bystander
	}
	if len(p.Parties) == 0 && p.Paces == nil && r.IntN(3) > 0 {
		p.drawNarrow(r)
	}
	p.BystanderTimeout = pick(r, time.Second, 2*time.Second, usualTimeout)
	return p
}

func (p *Point) drawPaces(r *rand.Rand) {
	for range p.Replicas {
		p.Paces = append(p.Paces, pick(r, 0.5, 1, 2))
	}
	p.Load = pick(r, 0.7, 1.5, 2) // a light load would show no difference
}

func (p *Point) drawNarrow(r *rand.Rand) {
	p.Narrow = true
	p.NarrowLinks = r.IntN(2) == 0
	p.Command = 0
	p.Batch = 0
	p.Sync = ms // a longer one would lower the capacity too
	p.Load = pick(r, 0.5, 0.7, 1.2, 2, 4)
	if p.Timeout != 0 {
		p.Timeout = max(p.Timeout, narrowTimeoutMin)
	}
}

func (p *Point) drawParties(r *rand.Rand) {
	order := []int{1, 2, 3}
	r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	if r.IntN(3) == 0 { // the leader is the party that matters most
		order = []int{1, 2, 3}
	}

	broken := 0
	for _, replica := range order[:pick(r, 0, 1, 1, 1, 2)] {
		party := Party{
			Replica: replica,
			Trouble: pick(r, SlowMachine, SlowMachine, SlowMachine, SlowDisk, SlowDisk, HungDisk, FullDisk),
			Factor:  pick(r, 3, 10),
			Until:   pick(r, 0, 0, 0, Settling/2, Settling+Measured/2),
		}
		if party.isBroken() {
			broken++
			if broken > p.Replicas/2 { // no majority could serve anything
				continue
			}
		}
		p.Parties = append(p.Parties, party)
	}
}

// drawTimeout gives each call time for six slow commits, and for several batches and bursts.
func (p *Point) drawTimeout(r *rand.Rand) {
	least := max(6*p.Commit(), 8*p.applyTime(p.majorityPace()), 4*p.Burst)
	p.Timeout = pick(r, 500*ms, 1500*ms, 5000*ms, 60000*ms, 0)
	switch {
	case p.Call == Redis && least > redisTimeout:
		p.Call = HTTP
	case p.Call == Redis:
		p.Timeout = redisTimeout
	case p.Call == ProposeAsync:
		p.Timeout = 0
	}
	if p.Timeout != 0 || p.Call == HTTP {
		p.Timeout = max(p.Timeout, least, 500*ms)
	}
}

// Healthy reports whether nothing is ever wrong with a replica, and it keeps up with the best majority.
func (p *Point) Healthy(replica int) bool {
	return !p.isParty(replica) && p.pace(replica) <= p.majorityPace()
}

func (p *Point) isParty(replica int) bool {
	return slices.ContainsFunc(p.Parties, func(party Party) bool { return party.Replica == replica })
}

// HasFault reports whether a disk is ever hung or full. A part that is only slow is no fault.
func (p *Point) HasFault() bool { return slices.ContainsFunc(p.Parties, Party.isBroken) }

func (p Party) isBroken() bool { return p.Trouble == HungDisk || p.Trouble == FullDisk }

// pace returns the factor on the costs of a replica's state machine at its slowest. It is infinite if the disk breaks.
func (p *Point) pace(replica int) float64 {
	if p.Paces != nil {
		return p.Paces[replica-1]
	}
	for _, party := range p.Parties {
		switch {
		case party.Replica != replica:
		case party.isBroken():
			return math.Inf(1)
		case party.Trouble == SlowMachine:
			return float64(party.Factor)
		}
	}
	return 1
}

// majorityPace returns the pace of the slowest replica in the best majority.
func (p *Point) majorityPace() float64 {
	var paces []float64
	for replica := 1; replica <= p.Replicas; replica++ {
		paces = append(paces, p.pace(replica))
	}
	slices.Sort(paces)
	return paces[p.Replicas/2]
}

// applyTime returns the time for a single command, at a pace.
func (p *Point) applyTime(pace float64) time.Duration {
	return time.Duration(pace * float64(p.Batch+p.Command))
}

// Commit returns the time of a slow commit in the best majority: two syncs of its slowest disk, and the round trips of
// forwarding and replication.
func (p *Point) Commit() time.Duration {
	const never = time.Hour
	syncs := slices.Repeat([]time.Duration{p.Sync}, p.Replicas)
	for _, party := range p.Parties {
		switch party.Trouble {
		case SlowDisk:
			syncs[party.Replica-1] *= time.Duration(party.Factor)
		case HungDisk, FullDisk:
			syncs[party.Replica-1] = never
		}
	}
	slices.Sort(syncs)
	return 2*syncs[p.Replicas/2] + 2*p.RoundTrip
}

// Capacity returns the commands per second that the best majority applies, in batches that take a quarter of the
// callers' time. Narrow disks or links set the capacity themselves.
func (p *Point) Capacity() float64 {
	if p.Narrow {
		return NarrowRate / NarrowCommandBytes
	}
	if p.Command == 0 {
		return freeCapacity
	}

	batch := usualTimeout / 4
	if p.Timeout != 0 {
		batch = min(batch, p.Timeout/4)
	}
	return (float64(batch)/p.majorityPace() - float64(p.Batch)) / float64(p.Command) / batch.Seconds()
}

// Overloaded reports whether more writes arrive than the best majority can apply.
func (p *Point) Overloaded() bool { return p.Load > 1 }

func (p Point) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d replicas, round trip %v, sync %v", p.Replicas, p.RoundTrip, p.Sync)
	if p.Uneven {
		b.WriteString(" (uneven)")
	}
	fmt.Fprintf(&b, ", command %v, batch %v; %s at %v, timeout %v, load %v", p.Command, p.Batch, p.Call, p.At, p.Timeout, p.Load)
	if p.NarrowLinks {
		b.WriteString(", narrow links")
	} else if p.Narrow {
		b.WriteString(", narrow disks")
	}
	if p.Burst != 0 {
		fmt.Fprintf(&b, ", bursts every %v", p.Burst)
	}
	if p.Reads {
		b.WriteString(", reads")
	}
	if p.Operation != NoOperation {
		fmt.Fprintf(&b, ", %s", p.Operation)
	}
	fmt.Fprintf(&b, "; a bystander with %v", p.BystanderTimeout)

	if p.Paces != nil {
		fmt.Fprintf(&b, "; paces %v", p.Paces)
	}
	for _, party := range p.Parties {
		fmt.Fprintf(&b, "; %d has a %s", party.Replica, party.Trouble)
		if party.Trouble == SlowMachine || party.Trouble == SlowDisk {
			fmt.Fprintf(&b, " (%dx)", party.Factor)
		}
		if party.Until != 0 {
			fmt.Fprintf(&b, " until %v", party.Until)
		}
	}
	return b.String()
}
