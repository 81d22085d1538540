package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A Sleeper is a replica whose host sleeps until its deadline. *replica.Replica implements it.
type Sleeper interface {
	NextDeadline() uint32
	Halted() *replica.HaltError
	Core() *core.Raft
}

// checkSleep checks, on a copy of its core, that a replica would not have acted before the last of the n ticks that it has
// slept through. A host that has slept beyond the deadline proves nothing.
func (c *Checker) checkSleep(i int, r Sleeper, n uint64) *violation {
	if n < 2 || n > uint64(r.NextDeadline()) || r.Halted() != nil {
		return nil
	}

	var out core.Ready
	after, err := r.Core().TryTicks(uint32(n-1), &out)
	if sent := len(out.Messages) + len(out.Held); err == nil && (sent > 0 || after != r.Core().SoftState()) {
		return c.violation(i, PropertyDeadline, "it reported a deadline in %d ticks, but within %d it would have sent %d messages and been %v",
			r.NextDeadline(), n-1, sent, after.Role)
	}
	return nil
}
