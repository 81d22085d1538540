// Package patience decides how much longer than its election timeout a replica waits before it concludes that a peer or
// its disk has failed; see core.InputPatience. There are three reasons to wait.
//
// A replica whose own timers fire late runs on an overloaded machine. It may not have read the messages that it misses,
// and its peers are probably just as slow, so another leader would do no better. The idea is that of Lifeguard (Dadgar,
// Phillips and Currey, 2018).
//
// Between distant replicas, the timeout must cover the round trips of an election or a leadership transfer.
//
// If commits are slow, a leadership transfer does not fit into the timeout, which is therefore extended for a while.
package patience

import (
	"math/rand/v2"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

const (
	// lateFactor is the patience for each tick by which a timer was late. A request and its response wait for a
	// processor several times.
	lateFactor = 4
	// lateTicksMin ignores the lateness that any machine has.
	lateTicksMin = 3
	// decayTicks is the time in which the patience for lateness falls by one tick.
	decayTicks = 4
	// pauseTimeouts is the longest delay, in election timeouts, that is taken for overload. After a longer one the others
	// have elected a new leader.
	pauseTimeouts = 9
	// roundTrips is how many round trips an election timeout should last.
	roundTrips = 4
)

// Estimator computes the patience of one replica. The zero value is ready for use.
type Estimator struct {
	overloadLeft uint32 // ticks until the patience for lateness has decayed
	ticks        uint32
	trips        []uint32

	term core.Term
	draw uint32 // the random number of that term; see stagger
}

// Deadline is like r.NextDeadline, but never so far ahead that the replica could overlook a pause.
func Deadline(r *replica.Replica) uint32 { return min(r.NextDeadline(), r.Settings().ElectionTicks/3) }

// Update returns the patience for the ticks that are due at r. roundTrip returns that to a peer in ticks, or zero if it
// is unknown or the peer is not connected.
func (e *Estimator) Update(r *replica.Replica, due uint32, roundTrip func(core.ReplicaID) uint32) uint32 {
	timeout := r.Settings().ElectionTicks
	e.overloadLeft -= min(e.overloadLeft, due)
	if due > lateTicksMin {
		if late, limit := due-min(due, Deadline(r)), pauseTimeouts*timeout; late >= lateTicksMin && late <= limit {
			e.overloadLeft = max(e.overloadLeft, min(lateFactor*late, limit)*decayTicks)
		}
	}
	distance := roundTrips * min(e.distance(r.Core(), roundTrip), pauseTimeouts*timeout)
	distance += e.stagger(r.Core().Status, distance-min(distance, timeout), pauseTimeouts*timeout)
	e.ticks = min(e.overloadLeft/decayTicks+distance-min(distance, timeout), pauseTimeouts*timeout)
	return e.ticks
}

// Extend raises the patience to the given ticks, from which it decays.
func (e *Estimator) Extend(r *replica.Replica, ticks uint32) {
	e.overloadLeft = max(e.overloadLeft, min(ticks, pauseTimeouts*r.Settings().ElectionTicks)*decayTicks)
}

// stagger returns a random part of the extension for distance while an election is undecided. The core spreads its timers
// over the configured timeout only. If a vote request travels for most of that, the votes would split again and again.
func (e *Estimator) stagger(status func() core.Status, extension, limit uint32) uint32 {
	if extension == 0 || extension >= limit {
		return 0
	}
	st := status()
	if st.Leader != 0 {
		return 0
	}

	if st.Term != e.term {
		e.term = st.Term
		e.draw = rand.Uint32()
	}
	return uint32(uint64(min(extension, limit-extension)) * uint64(e.draw) >> 32)
}

// Ticks returns the result of the latest Update.
func (e *Estimator) Ticks() uint32 { return e.ticks }

// distance returns the longest round trip that the replica depends on: to its leader, to its successor, or to a quorum
// that lacks one voter.
func (e *Estimator) distance(r *core.Raft, roundTrip func(core.ReplicaID) uint32) (ticks uint32) {
	st, voters := r.Status(), r.Configuration().Voters
	e.trips = e.trips[:0]
	for _, id := range voters {
		if id == st.ID {
			continue
		}
		trip := roundTrip(id)
		e.trips = append(e.trips, trip)
		if id == st.Leader || id == st.Successor {
			ticks = max(ticks, trip)
		}
	}
	slices.Sort(e.trips)
	if len(e.trips) == 0 {
		return 0
	}
	return max(ticks, e.trips[min(len(voters)/2, len(e.trips)-1)])
}
