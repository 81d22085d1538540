package replica

import (
	"errors"
	"fmt"
)

var errInvariant = errors.New("replica: invariant broken")

// CheckInvariants returns an error if the replica's bookkeeping is inconsistent or core.Raft.CheckInvariants fails. Its
// cost is linear in the number of pending reads.
func (r *Replica) CheckInvariants() error {
	waiting, size := 0, uint64(0)
	for i := range r.reads.slots {
		if s := &r.reads.slots[i]; s.state != readFree {
			waiting, size = waiting+1, size+uint64(len(s.query))
		}
	}
	if waiting != r.reads.len() || size != r.reads.bytes {
		return fmt.Errorf("%w: %d reads wait with queries of %d bytes, but it counts %d reads and %d bytes", errInvariant, waiting, size, r.reads.len(), r.reads.bytes)
	}
	if out := r.submitted - r.completed; out != uint64(r.writes.len()) {
		return fmt.Errorf("%w: %d writes are not durable, but it waits for %d", errInvariant, r.writes.len(), out)
	}
	if r.held.len() > 0 && r.held.front().seq <= r.completed {
		return fmt.Errorf("%w: a message waits for write %d, which is durable", errInvariant, r.held.front().seq)
	}
	return r.core.CheckInvariants()
}
