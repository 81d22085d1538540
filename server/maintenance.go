package server

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// maintenance decides which iterations do the loop's periodic work. A write takes about eleven iterations on three replicas,
// and none of them usually changes what that work depends on. So the work is left out of an iteration that only replicates
// and applies entries, at a healthy replica whose log is far from its limits, if it has already run in the same tick.
type maintenance struct {
	*raftState

	space  *space
	health *health

	changed  bool  // something other than replication has happened since the work last ran
	lastTick int64 // the value of ticked at that time
}

// noteInputs is called with the inputs of each iteration.
func (m *maintenance) noteInputs(b *batch) {
	otherMessage := func(a *arrival) bool {
		return a.message.Kind != core.KindAppendEntries && a.message.Kind != core.KindAppendEntriesResponse
	}
	otherTask := func(t *replica.Task) bool { return t.Kind != replica.TaskApply }
	diskNews := b.failed != nil || b.free != nil || b.trimmed || b.usage.Full || len(b.fetched) > 0

	if b.nudged || diskNews || len(b.requests) > 0 ||
		slices.ContainsFunc(b.messages, otherMessage) || slices.ContainsFunc(b.applied, otherTask) {
		m.changed = true
	}
}

// noteStatus is called after each step, before st becomes raftState.seen.
func (m *maintenance) noteStatus(st *core.Status) {
	before := m.seen.SoftState
	before.Commit = st.Commit
	if st.SoftState != before || st.Snapshot != m.seen.Snapshot {
		m.changed = true
	}
}

// isDue reports whether this iteration must do the periodic work.
func (m *maintenance) isDue() bool {
	return m.changed || m.ticked != m.lastTick || m.health.hasProblem() || m.space.needsDecision()
}

// noteDone is called when the periodic work has run.
func (m *maintenance) noteDone() {
	m.changed = false
	m.lastTick = m.ticked
}
