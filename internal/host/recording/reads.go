package recording

import (
	"fmt"
	"maps"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// read is a read that a core confirmed at index. It was requested at time since or later.
type read struct {
	replica core.ReplicaID
	index   core.Index
	since   uint64
}

// moments holds the timestamps from one boot of one machine. Timestamps from different boots or machines are not
// comparable.
type moments struct {
	committed map[core.Index]uint64 // an upper bound on the time at which each entry was committed
	reads     []read
}

// clock tracks time during a replay. It holds the last recorded timestamp; all later inputs happened after it.
type clock struct {
	cluster *Cluster
	moments *moments // nil: no time is known yet
	now     uint64
	timed   core.Index        // up to which entry commits have a time
	asked   map[uint64]uint64 // reads, by their tags
}

// set records that the entries up to index were committed no later than nanos.
func (c *clock) set(machine string, nanos uint64, index core.Index) {
	if machine == "" {
		return
	}
	c.moments = c.cluster.machines[machine]
	if c.moments == nil {
		c.moments = &moments{committed: map[core.Index]uint64{}}
		c.cluster.machines[machine] = c.moments
	}
	for i := c.timed + 1; i <= index; i++ {
		if by, there := c.moments.committed[i]; !there || nanos < by {
			c.moments.committed[i] = nanos
		}
	}
	c.now, c.timed = nanos, max(c.timed, index)
}

// read records when a read is requested and the index at which it is confirmed.
func (c *clock) read(s *Step) {
	if first := s.Raft.Status().First; first > 1 { // compacted entries were committed earlier
		c.timed = max(c.timed, first-1)
	}
	if c.moments == nil {
		return
	}
	if s.Input.Kind == core.InputRead {
		c.asked[s.Input.Tag] = c.now
	}
	for _, r := range s.Ready.Reads {
		if since, known := c.asked[r.Tag]; known {
			c.moments.reads = append(c.moments.reads, read{s.Raft.Status().ID, r.Index, since})
			delete(c.asked, r.Tag)
		}
	}
}

// StaleReadError reports a read that missed the entry at Index, although that entry was committed at least LateNanos
// before the read was requested.
type StaleReadError struct {
	Replica   core.ReplicaID // the replica that served the read
	Index     core.Index
	LateNanos uint64
}

func (e *StaleReadError) Error() string {
	return fmt.Sprintf("recording: replica %d has answered a read without entry %d, which had been committed %d ms before: a stale read",
		e.Replica, e.Index, e.LateNanos/1e6)
}

// StaleReads returns a *StaleReadError if the replayed recordings prove a stale read, and nil otherwise. Call it after
// replaying all of them. It can compare only replicas that ran on the same machine.
func (c *Cluster) StaleReads() error {
	for _, name := range slices.Sorted(maps.Keys(c.machines)) {
		m := c.machines[name]
		for _, r := range m.reads {
			if by, there := m.committed[r.index+1]; there && by < r.since {
				return &StaleReadError{Replica: r.replica, Index: r.index + 1, LateNanos: r.since - by}
			}
		}
	}
	return nil
}
