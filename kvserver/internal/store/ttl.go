package store

import (
	"math"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Clients give a time to live as a duration, and the store counts ticks. A key must never expire early, so the duration
// is rounded up, and slackTicks are added: one because the tick in which the command gets its log time has already
// begun, and one because the clock that reports the remaining time may be a tick behind the last entry.
const slackTicks = 2

// TicksOf returns the TTL, in ticks, of a key that must live for at least d.
func TicksOf(d, tick time.Duration) (uint64, error) {
	if d <= 0 {
		return 0, node.NewError("bad_request", "ttl must be positive")
	}
	ticks := uint64((d-1)/tick) + 1 + slackTicks
	if ticks > kv.TTLTicksMax {
		return 0, node.NewError("bad_request", "ttl is too long")
	}
	return ticks, nil
}

// TimeLeft returns a lower bound on the remaining life of a key with that deadline, at log time now.
func TimeLeft(deadline, now uint64, tick time.Duration) time.Duration {
	return time.Duration(deadline-min(deadline, now+slackTicks)) * tick
}

// TimeLeft is like the function of that name, but also accepts an absolute deadline.
func (s *Service) TimeLeft(deadline, now uint64) time.Duration {
	end, ok := kv.UnixDeadline(deadline)
	if !ok {
		return TimeLeft(deadline, now, s.Server.Tick())
	}
	const millisMax = math.MaxInt64 / int64(time.Millisecond)
	return time.Duration(min(max(end-s.now().UnixMilli()-1, 0), millisMax)) * time.Millisecond
}

// clock returns the kv.Command.Clock of a command that is sent now.
func (s *Service) clock() uint64 { return uint64(max(s.now().UnixMilli(), 1)) }

func isAbsolute(ttl uint64) bool {
	_, ok := kv.UnixDeadline(ttl)
	return ok
}

func hasAbsoluteTTL(c *kv.Command) bool {
	return isAbsolute(c.TTL) || slices.ContainsFunc(c.Writes, func(w kv.TxnWrite) bool { return isAbsolute(w.TTL) })
}

// Check is kv.Command.Check for a command to which Execute will add the clock.
func Check(c *kv.Command) error {
	if !hasAbsoluteTTL(c) {
		return c.Check()
	}
	timed := *c
	timed.Clock = 1
	return timed.Check()
}

// makeRelative converts absolute TTLs to ticks, for a cluster before boundedVersion.
func (s *Service) makeRelative(c *kv.Command) {
	convert := func(ttl *uint64) {
		if isAbsolute(*ttl) {
			ticks, err := TicksOf(max(s.TimeLeft(*ttl, 0), 1), s.Server.Tick())
			*ttl = ticks
			if err != nil {
				*ttl = kv.TTLTicksMax
			}
		}
	}
	convert(&c.TTL)
	c.Writes = slices.Clone(c.Writes)
	for i := range c.Writes {
		convert(&c.Writes[i].TTL)
	}
}
