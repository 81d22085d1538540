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
		BusyPermille: uint64(1000 * float64(p.Busy) / float64(max(p.Ended-p.Began, 1))),
		Cost:         cmp.Or(p.Took, p.Busy) / time.Duration(max(p.Commands, 1)),
	}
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

// Winner returns the fastest of the eligible peers, if this replica should yield to it, or else zero. detour returns by how much
// the round trip to a peer exceeds the time of this leader's commits.
func (c *Contest) Winner(now time.Duration, detour func(core.ReplicaID) time.Duration,
	eligible func(core.ReplicaID) bool) (winner core.ReplicaID) {
	if c.strained < strainedPeriods || now < c.pausedUntil {
		return 0
	}

	best := c.own.Cost
	for _, r := range c.reports {
		// Forwarding and replication may each add the detour to every call, also after the load has ended.
		pays := c.own.Cost-r.load.Cost > 2*detour(r.from)
		if pays && r.load.isClearlyBelow(c.own) && r.load.Cost < best && eligible(r.from) {
			winner = r.from
			best = r.load.Cost
		}
	}
	return winner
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
