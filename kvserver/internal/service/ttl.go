package service

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// People give keys a time to live, and the store counts ticks. A key must never go early, so these are rounded up, and slackTicks more:
// one because the tick has begun in which the command gets its log time, and one because the ticks of the next leader do not begin when
// those of this one do. Only if leadership changes again and again may a key go a tick early for each further change.
const slackTicks = 2

// TicksOf returns the TTL of a key that is to live for d at least.
func TicksOf(d, tick time.Duration) (uint64, error) {
	if d <= 0 {
		return 0, NewError("bad_request", "ttl must be more than nothing")
	}
	ticks := uint64((d-1)/tick) + 1 + slackTicks
	if ticks > kv.TTLTicksMax {
		return 0, NewError("bad_request", "ttl is too long")
	}
	return ticks, nil
}

// TimeLeft returns for how long a key with that deadline lives at least, now that log time is now.
func TimeLeft(deadline, now uint64, tick time.Duration) time.Duration {
	return time.Duration(deadline-min(deadline, now+slackTicks)) * tick
}
