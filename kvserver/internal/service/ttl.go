package service

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Clients give a time to live as a duration, and the store counts ticks. A key must never expire early, so the duration
// is rounded up, and slackTicks are added: one because the tick in which the command gets its log time has already
// begun, and one because the next leader's ticks are not aligned with this leader's. Each further change of leader can
// make a key expire up to one tick early.
const slackTicks = 2

// TicksOf returns the TTL, in ticks, of a key that must live for at least d.
func TicksOf(d, tick time.Duration) (uint64, error) {
	if d <= 0 {
		return 0, NewError("bad_request", "ttl must be positive")
	}
	ticks := uint64((d-1)/tick) + 1 + slackTicks
	if ticks > kv.TTLTicksMax {
		return 0, NewError("bad_request", "ttl is too long")
	}
	return ticks, nil
}

// TimeLeft returns a lower bound on the remaining life of a key with that deadline, at log time now.
func TimeLeft(deadline, now uint64, tick time.Duration) time.Duration {
	return time.Duration(deadline-min(deadline, now+slackTicks)) * tick
}
