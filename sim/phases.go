package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A replicaPhase combines a replica's role with the operations that it has in progress. As a trigger, it aims faults and
// calls at the combinations for which there is no named trigger.
type replicaPhase uint32

// phaseVisitsMax is how often in a run each phase is a trigger. Common phases would otherwise crowd out the rare ones.
const phaseVisitsMax = 2

// currentPhase returns the phase of a running replica.
func (h *host) currentPhase() replicaPhase {
	raft := h.replica.Core()
	st, c := raft.Status(), raft.Configuration()
	restores := func(t *replica.Task) bool { return t.Kind == replica.TaskRestore }

	phase := replicaPhase(st.Role)
	for _, holds := range [...]bool{
		st.Leader == 0, st.DurableTerm < st.Term, st.Successor != 0, h.resigned,
		c.Index > st.Commit, spec.Joint(&c), !spec.Votes(&c, h.id), !spec.Has(&c, h.id),
		st.Missing != (core.EntryID{}), st.Lost, h.diskFull, h.diskStalled(), st.Applied > st.Persisted,
		h.receiving, slices.ContainsFunc(h.work.tasks, restores), len(h.work.saves) > 0, h.disk.saveFailed,
		st.ReadsWaiting > 0,
	} {
		phase = phase<<1 | replicaPhase(flag(holds))
	}
	return phase
}

// notePhase announces a triggerPhase if the replica has entered a phase that is new in this run, or nearly so.
func (h *host) notePhase() {
	w, now := h.w, h.currentPhase()
	if now == h.phase {
		return
	}
	h.phase = now
	if w.phaseVisits[now] < phaseVisitsMax {
		w.phaseVisits[now]++
		w.faults.saw(triggerPhase, h)
	}
}

// A hostCall is a call that a host may make at any time, and that needs no answer.
type hostCall uint8

const (
	callPatience   hostCall = iota // SetPatience, and at once back to zero
	callDiskFull                   // SetDiskFull, and at once back
	callMachineFit                 // SetMachineFit, with the other value
	callOverlapReads
	callConfigure // with the same settings
	callResync
	callChunkFailed // for the latest snapshot
	callTakeSnapshot
	callRequestSnapshot
	callTrim // of the log
	hostCalls
)

var hostCallNames = [hostCalls]string{"SetPatience", "SetDiskFull", "SetMachineFit", "OverlapReads", "Configure", "Resync",
	"ChunkFailed", "TakeSnapshot", "RequestSnapshot", "Trim"}
