package server

import (
	"math"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A message from a leader says nothing about the age of a replica's state: the message may have been delayed, the
// leader deposed, or the state machine behind. Only a completed linearizable read or barrier proves that the state held
// every acknowledged write when that read began. A replica that serves none runs barriers in the background.

// AgeUnknown is the Result.Age of a replica that has not been up to date since it started.
const AgeUnknown = time.Duration(math.MaxInt64)

// idleHeartbeats is the number of heartbeat intervals between background barriers. While stale reads arrive, it is one.
const idleHeartbeats = 4

// freshness records when the state was last known to be current.
type freshness struct {
	known   bool
	at      time.Duration
	probing bool          // a background barrier is in flight
	probed  time.Duration // when the last one began
	wanted  bool          // there has been a stale read since then
}

func (f *freshness) confirm(at time.Duration) { f.known, f.at = true, max(f.at, at) }

func (f *freshness) age(now time.Duration) time.Duration {
	if !f.known {
		return AgeUnknown
	}
	return now - f.at
}

// maybeRefresh starts a background barrier if one is due.
func (l *loop) maybeRefresh() {
	f := &l.freshness
	if f.probing || l.seen.Leader == 0 || l.s.comparison.stopped() {
		return
	}
	heartbeat := l.heartbeatInterval()
	interval := heartbeat
	if c := &l.s.membership.Load().latest; !f.wanted { // each barrier costs a heartbeat to every member
		interval = l.s.seat.Idle(interval * idleHeartbeats * time.Duration(max(1, (len(c.Voters)+len(c.Learners))/4)))
	}
	if f.age(l.now) < interval || l.now-f.probed < heartbeat {
		return
	}
	f.probing, f.probed, f.wanted = true, l.now, false
	l.request(&request{kind: requestBarrier, done: func(Result, error) { f.probing = false }})
}

// A follower's log time continues from the last entry that it has received, so after a restart or a delayed entry it
// lags. Keys expire by the leader's clock, which therefore accompanies heartbeats (transport.FrameClock).

// leaderClock is a reading of a leader's log time.
type leaderClock struct {
	leader   core.ReplicaID
	term     core.Term
	ticks    uint64
	received time.Time
}

func (s *Server) handleClock(from core.ReplicaID, term core.Term, ticks uint64) {
	if term >= s.leadership.Load().term {
		s.leaderClock.Store(&leaderClock{from, term, ticks, time.Now()})
	}
}

// readTime returns the log time for a read: at least what the leader's clock showed when a linearizable read began.
func (l *loop) readTime() uint64 {
	c := l.s.leaderClock.Load()
	if c == nil || c.leader != l.replica.Leader() || c.term != l.replica.Core().SoftState().Term {
		return l.time
	}
	return max(l.time, c.ticks+uint64(time.Since(c.received)/l.tick))
}

// timeFloor returns the highest log time that this replica has known during a read. If the leader changes before the
// answer, readTime has only this replica's clock, which an entry with an old timestamp can have set far back.
func (r *request) timeFloor(latest *leaderClock) uint64 {
	switch {
	case r.kind != requestRead:
		return 0
	case latest == r.clock:
		return r.time
	}
	return max(r.time, latest.ticks)
}
