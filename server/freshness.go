package server

import (
	"math"
	"time"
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
