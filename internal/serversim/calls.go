package serversim

import (
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// An operator calls a replica that has settled, and most of a replica's phases last only moments. So whenever a replica
// enters another phase, it gets a call, in every plan.

// A call uses a method of a server once, and judges the result; see check_contracts.go.
type call func(*Replica, context.Context) error

// harmlessCalls change nothing, so that no step or check needs to know about them.
var harmlessCalls = []call{
	(*Replica).barrier,
	(*Replica).read,
	(*Replica).inspectState,
	(*Replica).inspectStatus,
	(*Replica).followLeadership,
	(*Replica).checkLive,
	(*Replica).unsubscribe,
	(*Replica).changeNothing,
	(*Replica).transferToStranger,
}

// disruptiveCalls are made only during the step overlapping-calls.
var disruptiveCalls = append([]call{
	(*Replica).transferToAnyone,
	(*Replica).transferToItself,
	(*Replica).Repair,
}, snapshotCalls...)

// A phase is the part of a status on which the handling of a call depends.
type phase struct {
	role               core.Role
	leader, successor  core.ReplicaID
	members, snapshot  core.Index
	changing, caughtUp bool
	halted             bool
}

func phaseOf(st *core.Status) phase {
	return phase{
		role:      st.Role,
		leader:    st.Leader,
		successor: st.Successor,
		members:   st.Configuration.Index,
		snapshot:  st.Snapshot.Index,
		changing:  st.Configuration.Index > st.Commit,
		caughtUp:  st.Applied >= st.Snapshot.Index,
		halted:    st.Halted != core.HaltNone,
	}
}

// enterPhase has the replica called soon. It does not block.
func (r *Replica) enterPhase() {
	select {
	case r.phases <- struct{}{}:
	default:
	}
}

// callInEachPhase runs until the replica is closed.
func (r *Replica) callInEachPhase() {
	w := r.world
	for {
		select {
		case <-r.open.Done():
			return
		case <-w.Context().Done():
			return
		case <-r.phases:
		}

		switch {
		case w.Idle():
		case w.impatient.Load() > 0 && w.IntN(2) == 0:
			r.startCall(AnyOf(w, disruptiveCalls))
		default:
			r.startCall(AnyOf(w, harmlessCalls))
		}
	}
}

// callTime is the longest timeout of a call that startCall makes.
const callTime = 500 * time.Millisecond

// startCall makes a call in the background, and may give it up after moments. It does nothing if r is nil.
func (r *Replica) startCall(c call) {
	if r == nil || r.Process.Node.isSuspect() {
		return
	}

	w := r.world
	timeout := AnyOf(w, []time.Duration{w.drawMoment(), callTime})
	w.Go(func() {
		ctx, cancel := context.WithTimeout(w.Context(), timeout)
		defer cancel()
		_ = c(r, ctx) // the replica's observer checks a refusal
	})
}

// drawMoment draws a time within which a call may or may not be answered.
func (w *World) drawMoment() time.Duration {
	return time.Duration(w.IntN(int(8*(w.Plan.Latency+w.Plan.SyncTime)) + 1))
}

// overlappingCalls is an impatient operator, who repeats administrative calls while earlier ones and other procedures are
// in progress.
func (s *Step) overlappingCalls() {
	w := s.world
	w.impatient.Add(1)
	calls := slices.Concat(disruptiveCalls, []call{(*Replica).barrier, (*Replica).inspectState})

	next := AnyOf(w, calls)
	for range 10 {
		if w.IntN(2) == 0 {
			next = AnyOf(w, calls)
		}
		r := s.replica()
		if w.IntN(2) == 0 {
			r = s.set.ReplicaAt(AnyOf(w, s.set.Members()))
		}
		r.startCall(next)
		Sleep(w.Context(), time.Duration(w.IntN(3))*w.drawMoment())
	}

	Sleep(w.Context(), min(s.For, callTime)) // the calls lead to further phases
	w.impatient.Add(-1)
	Sleep(w.Context(), callTime)
}

// isSuspect reports whether the node has wrong files or a wrong state. The procedure that has caused that judges it.
func (n *Node) isSuspect() (suspect bool) {
	n.cluster.world.locked(func() { suspect = n.mistaken || n.wrongUntil == forever })
	return suspect || n.CurrentDisk().Damage().Has(foreignFiles)
}

// anyLevel draws the consistency level of a read.
func (w *World) anyLevel() server.Level {
	return AnyOf(w, []server.Level{server.Linearizable, server.Lease, server.Stale})
}
