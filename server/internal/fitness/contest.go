package fitness

import (
	"cmp"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// PeriodElections is the length of a [Period], in election timeouts.
	PeriodElections = 3
	// A period is strained if the state machine was busy for saturatedPermille of it. If calls had to wait, delayingPermille is
	// enough, because short deadlines and slow commits leave gaps between the batches.
	saturatedPermille = 900
	delayingPermille  = 500
	// A leader is saturated after strainedPeriods in a row. The followers' latest periods then lie within that time.
	strainedPeriods = 2
	// advantage is how much faster a follower must be. Leading costs something too.
	advantage = 1.5
	// noise is the factor by which the measured costs of equal machines may differ.
	noise = 1.1
	// A replica that has yielded does not do so again for a pause that doubles. If leading is what makes a replica slow,
	// leadership thus soon stays.
	yieldPauseMin = 5 * time.Second
	yieldPauseMax = 30 * time.Minute
	// peersMax bounds the reports that a Contest keeps.
	peersMax = 256
)

// Period is what a state machine has done in some time.
type Period struct {
	Began, Ended time.Duration
	Busy         time.Duration
	// Commands and Took describe the batches that have ended in the period, which may have begun long before it.
	Commands int64
	Took     time.Duration
	// Delayed is set if calls have had to wait for the state machine.
	Delayed bool
	// Stalled is for how long commits have stalled, if the state machine uses the disk. If all disks stall, the one replica
	// whose state machine happens to wait for its own would seem slower than the others.
	Stalled time.Duration
}

// Load is what replicas compare.
type Load struct {
	// BusyPermille is the utilization of the state machine, and Cost its time for a command. Neither is enough alone: a replica
	// is also idle while it gets no entries, and its commands are also cheap if it lags and so has large batches.
	BusyPermille uint64
	Cost         time.Duration
}

// Load returns the load during the period.
func (p *Period) Load() Load {
	return Load{
		BusyPermille: permille(p.Busy, p.Ended-p.Began),
		Cost:         cmp.Or(p.Took, p.Busy) / time.Duration(max(p.Commands, 1)),
	}
}

func permille(part, whole time.Duration) uint64 {
	if whole <= 0 {
		return 0
	}
	return uint64(1000 * float64(part) / float64(whole))
}

// isClearlyBelow reports whether a replica with the load l would do better than one with the other.
func (l Load) isClearlyBelow(other Load) bool {
	return advantage*float64(l.BusyPermille) < float64(other.BusyPermille) && advantage*float64(l.Cost) < float64(other.Cost)
}

// Contest finds a replica that would do better than a saturated leader. All replicas apply the same commands, so their
// utilization can be compared, and backpressure cannot hide it as it hides lag. If all are equally slow, none wins. The
// zero value is ready for use.
type Contest struct {
	own      Load
	strained int // consecutive periods
	reports  []report

	pause, pausedUntil time.Duration
}

type report struct {
	from core.ReplicaID
	load Load
	at   time.Duration
}

// NoteOwn takes this replica's latest period.
func (c *Contest) NoteOwn(p Period) {
	c.reports = slices.DeleteFunc(c.reports, func(r report) bool { return r.at < p.Began })

	if length := p.Ended - p.Began; length-p.Stalled < length/PeriodElections {
		c.strained = 0 // less than an election timeout is too short to measure
		return
	}
	if p.Stalled > 0 {
		// The state machine may only have waited, so it is judged by the rest of the period. The time of its batches
		// includes the whole stall, even if that began in an earlier period.
		p.Ended -= p.Stalled
		p.Busy = max(p.Busy-p.Stalled, 0)
		p.Took = min(p.Took, p.Busy)
	}
	c.own = p.Load()
	busy := c.own.BusyPermille
	if busy >= saturatedPermille || (p.Delayed && busy >= delayingPermille) {
		c.strained++
	} else {
		c.strained = 0
	}
}

// NotePeer takes the load of a peer in its latest period.
func (c *Contest) NotePeer(from core.ReplicaID, load Load, now time.Duration) {
	c.reports = slices.DeleteFunc(c.reports, func(r report) bool { return r.from == from })
	if len(c.reports) < peersMax {
		c.reports = append(c.reports, report{from, load, now})
	}
}

// Winner returns the eligible peer to which this replica should yield, or zero. It is the one whose speed is closest to that of
// the fastest majority of the voters. A faster one would leave the majority ever further behind, and writes would stop for as
// long after the next change of leader. detour returns by how much the round trip to a peer exceeds the time of this leader's
// commits.
func (c *Contest) Winner(now time.Duration, voters []core.ReplicaID, detour func(core.ReplicaID) time.Duration,
	eligible func(core.ReplicaID) bool) (winner core.ReplicaID) {
	if c.strained < strainedPeriods || now < c.pausedUntil {
		return 0
	}

	pace := c.majorityCost(voters)
	var closest time.Duration
	for _, r := range c.reports {
		// Forwarding and replication may each add the detour to every call, also after the load has ended.
		pays := c.own.Cost-r.load.Cost > 2*detour(r.from)
		matched := noise*float64(r.load.Cost) >= float64(pace)
		gap := (r.load.Cost - pace).Abs()
		if pays && matched && r.load.isClearlyBelow(c.own) && (winner == 0 || gap < closest) && eligible(r.from) {
			winner = r.from
			closest = gap
		}
	}
	return winner
}

// majorityCost returns the cost of a command at the slowest voter of the fastest majority. A voter without a recent report
// counts as no faster than this replica.
func (c *Contest) majorityCost(voters []core.ReplicaID) time.Duration {
	var costs []time.Duration
	for _, r := range c.reports {
		if slices.Contains(voters, r.from) {
			costs = append(costs, r.load.Cost)
		}
	}
	if len(costs) <= len(voters)/2 {
		return c.own.Cost
	}
	slices.Sort(costs)
	return costs[len(voters)/2]
}

// NoteYielded begins a pause.
func (c *Contest) NoteYielded(now time.Duration) {
	if now-c.pausedUntil > yieldPauseMax {
		c.pause = 0
	}
	c.pause = min(max(2*c.pause, yieldPauseMin), yieldPauseMax)
	c.pausedUntil = now + c.pause
	c.strained = 0
}
