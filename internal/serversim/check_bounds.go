package serversim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/probe"
)

// checkBounds reports a violation if a message exceeds the configured limits. A limit that has shrunk does not affect what
// is already in flight, so the bounds are the largest that the replica has had.
func (o *observer) checkBounds(m *core.Message) {
	var bytes uint64
	for _, e := range m.AppendEntries.Entries {
		bytes += uint64(len(e.Data))
	}
	if (len(m.AppendEntries.Entries) > 1 && bytes > o.loosest().MessageBytes) ||
		(m.InstallSnapshot != nil && m.InstallSnapshot.Length > o.loosest().ChunkBytes) {
		o.world.Fail(plan.Bounds, fmt.Sprintf("%v sends %v, and its limits are %+v", o, m, o.loosest()))
	}
}

// checkQueues is like checkBounds, for the queues at the end of an iteration.
func (o *observer) checkQueues(st *core.Status) {
	g, limits := o.trail.Gauges(), o.loosest()
	if g.InflightMessages > int(limits.InflightMessages) || st.ReadsWaiting > int(limits.Reads) {
		o.world.Fail(plan.Bounds, fmt.Sprintf("%v has %d appends in flight to one peer and %d pending reads; "+
			"its limits are %+v",
			o, g.InflightMessages, st.ReadsWaiting, limits))
	}
}

// loosest returns the largest limits that the replica has been given.
func (r *Replica) loosest() core.Limits {
	if r.loosened.Load() {
		return Limits(false)
	}
	return r.Config.Limits
}

// checkLoaded reports a violation if a start, a verification or an offline command has held more of a log's committed
// entries in memory than a running replica may. The journal of a host is a log too, which is always read as a whole.
// An application's storage decides for itself.
func (w *World) checkLoaded() {
	resident := probe.Value[uint64]("server/internal/logspace.residentBytesMax", LogMemoryBytes/5*2) + Limits(false).TrailingBytes
	bound := max(resident, probe.Value[uint64]("wal.verifyLoadBytes", 4<<20))
	if w.Plan.Groups == 0 && !w.Plan.Options.OwnStorage && probe.Loaded() > bound {
		w.Fail(plan.Bounds, fmt.Sprintf("a log was opened with %d bytes of committed entries in memory; the bound is %d",
			probe.Loaded(), bound))
	}
}
