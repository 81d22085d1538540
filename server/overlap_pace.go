package server

import (
	"math"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
)

// Between distant replicas, a read does not wait until the ReadIndex round before it has ended; see
// core.InputOverlapReads. Between near ones it does, because the processors are the limit there, and reads that wait
// share their messages with more others.

const (
	// overlapTripMin is the shortest round trip at which rounds overlap. Pings on a busy loopback seldom reach it.
	overlapTripMin = 800 * time.Microsecond
	// overlapRounds is how many rounds begin in the time that one takes, unless that breaks overlapIntervalMin. The latter
	// keeps the message rate at about that of near replicas.
	overlapRounds      = 32
	overlapIntervalMin = 100 * time.Microsecond
)

// overlapPace decides when the next overlapping round, or request of a follower, begins.
type overlapPace struct {
	*raftState
	seat *serverenv.Seat

	senders *senders

	last time.Duration // when the latest began
	due  time.Duration // when the loop must wake for the next, or zero

	// trip is the result of confirmationTime. It is valid while ticked is below tripUntil.
	trip      time.Duration
	tripUntil int64
}

// maybeOverlapReads begins a round for the reads that wait, or sets the time for it.
func (p *overlapPace) maybeOverlapReads() {
	p.due = 0
	if !p.replica.Core().CanOverlapReads() {
		return
	}
	p.updateTrip()
	if !p.distant() {
		return
	}

	if due := p.last + max(p.trip/overlapRounds, overlapIntervalMin); p.now < due {
		p.due = due
		return
	}
	// If the host has no round to spare, only another input makes the loop ask again. Timers would cost what this saves.
	if p.seat.TakeReadRound() {
		p.last = p.now
		p.replica.OverlapReads()
	}
}

// deadline returns when maybeOverlapReads next has work, if that is before latest.
func (p *overlapPace) deadline(latest time.Duration) time.Duration {
	if p.due == 0 {
		return latest
	}
	return min(latest, p.due)
}

// updateTrip estimates the round trip, at most once per tick.
func (p *overlapPace) updateTrip() {
	if p.ticked >= p.tripUntil {
		p.trip = p.confirmationTime()
		p.tripUntil = p.ticked + 1
	}
}

func (p *overlapPace) distant() bool { return p.trip >= overlapTripMin }

// confirmationTime estimates how long the network takes to confirm a read: a round trip to a quorum, and at a follower
// also one to the leader. A follower takes its own distance from a quorum for the leader's. The result is zero if the
// replicas are near, or their distance is unknown.
func (p *overlapPace) confirmationTime() time.Duration {
	members := p.replica.Core().Configuration()
	// Reached finds the greatest value, so this counts down from the maximum. Zero stands for an unknown distance.
	nearness := members.Joint().Reached(func(id core.ReplicaID) uint64 {
		distance := p.senders.distance(id)
		if distance == 0 && id != p.id {
			return 0
		}
		return uint64(math.MaxInt64 - distance)
	})
	var toQuorum time.Duration
	if 0 < nearness && nearness <= math.MaxInt64 {
		toQuorum = math.MaxInt64 - time.Duration(nearness)
	}

	toLeader := p.senders.distance(p.replica.Leader())
	if max(toLeader, toQuorum) < overlapTripMin {
		return 0
	}
	return toLeader + toQuorum
}
