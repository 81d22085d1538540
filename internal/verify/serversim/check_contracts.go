package serversim

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The methods in this file each make one call of a server, and judge it when it returns, by its documentation. None of
// them retries, because a later state may have healed what the call got wrong.

// Require reports a violation unless a call has kept its promise, or its replica is dead.
func (r *Replica) Require(kept bool, format string, args ...any) {
	if !kept && r.Alive() {
		r.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("at %v, %s", r, fmt.Sprintf(format, args...)))
	}
}

// TakeSnapshot calls Snapshot, whose result must be durable, and cover what was applied. A marker omits one entry.
func (r *Replica) TakeSnapshot(ctx context.Context) error {
	before, _ := r.Peek() // zero demands nothing
	index, err := r.Server.Snapshot(ctx)
	if err != nil {
		return err
	}

	r.Require(index+1 >= before.Applied, "Snapshot returns entry %d, and entry %d was applied", index, before.Applied)
	lost := r.keeps(hardware.Promise{Snapshot: index})
	r.Require(lost == nil, "Snapshot returns entry %d, but %v", index, lost)
	return nil
}

// barrier calls Barrier, after which every acknowledged write must be applied.
func (r *Replica) barrier(ctx context.Context) error {
	var replied core.Index
	r.world.locked(func() { replied = r.world.replied[r.history] })
	if err := r.Server.Barrier(ctx); err != nil {
		return err
	}

	r.Process.Damage.End(damage.Replaced) // the replica has accepted its files
	st, err := r.Peek()
	r.Require(err != nil || st.Applied >= replied, "Barrier returns at entry %d, and entry %d was acknowledged",
		st.Applied, replied)
	return nil
}

// submitTransfer calls SubmitTransfer, whose result must be the target, if there is one, and must have become the leader.
func (r *Replica) submitTransfer(ctx context.Context, target core.ReplicaID) error {
	before, _ := r.Peek() // zero demands nothing
	id, err := r.Server.SubmitTransfer(ctx, target)
	if err != nil {
		return err
	}

	Sleep(r.open, 1) // the monitors receive their events
	leaders := r.world.leadersOf(r.history, before.Term)
	r.Require((target == 0 || id == target) && slices.Contains(leaders, id),
		"a transfer to replica %d returns %d, and the leaders since term %d are %v", target, id, before.Term, leaders)
	return nil
}

func (r *Replica) transferToAnyone(ctx context.Context) error { return r.submitTransfer(ctx, 0) }

// Repair calls Repair, which must have restored a snapshot if it succeeds.
func (r *Replica) Repair(ctx context.Context) error {
	before, _ := r.Peek() // zero demands nothing
	if err := r.Server.Repair(ctx); err != nil {
		return err
	}

	st, err := r.Peek()
	r.Require(err != nil || st.Snapshot.Index >= before.Applied, "Repair returns with a snapshot of entry %d, and entry %d "+
		"was applied before it", st.Snapshot.Index, before.Applied)
	return nil
}

// inspectState calls State, which calls its function once if it succeeds, and never after it has returned.
func (r *Replica) inspectState(ctx context.Context) error {
	var calls, returned atomic.Int64
	err := r.Server.State(ctx, func(replica.StateMachine) {
		calls.Add(1)
		at := time.Duration(returned.Load())
		r.Require(at == 0 || at == r.world.Now() || r.Process.Froze(), "State calls its function after it has returned")
	})
	returned.Store(int64(r.world.Now()))
	r.Require(err != nil || calls.Load() == 1, "State succeeds after %d calls of its function", calls.Load())
	return err
}

// checkIndexes checks the order that core.Status documents for a replica that evicts entries.
func (r *Replica) checkIndexes(st *core.Status) {
	ordered := slices.IsSorted([]core.Index{max(st.First-1, st.Snapshot.Index), st.Commit, st.Last.Index}) &&
		slices.IsSorted([]core.Index{st.Applied, st.Applying, st.Commit}) && st.Persisted <= st.Last.Index
	if !ordered { // this runs in every iteration, and the arguments would allocate
		r.Require(false, "the indexes of the status are out of order: %+v", *st)
	}
}

// overlappingCalls is an impatient operator, who repeats administrative calls while earlier ones and other procedures are
// in progress, and gives some up after moments.
func (s *Step) overlappingCalls() {
	w := s.world
	calls := []func(*Replica, context.Context) error{
		(*Replica).barrier,
		(*Replica).transferToAnyone,
		(*Replica).Repair,
		(*Replica).inspectState,
		func(r *Replica, ctx context.Context) error { return r.submitTransfer(ctx, r.Config.ID) },
	}
	calls = append(calls, snapshotCalls...)
	moment := func() time.Duration { return time.Duration(w.IntN(int(8*(w.Plan.Latency+w.Plan.SyncTime)) + 1)) }

	call := AnyOf(w, calls)
	for range 10 {
		if w.IntN(2) == 0 {
			call = AnyOf(w, calls)
		}
		r := s.replica()
		if w.IntN(2) == 0 {
			r = s.set.ReplicaAt(AnyOf(w, s.set.Members()))
		}
		if r == nil || r.Process.Node.isSuspect() {
			continue
		}

		call, timeout := call, AnyOf(w, []time.Duration{moment(), callTime})
		w.Go(func() {
			ctx, cancel := context.WithTimeout(w.Context(), timeout)
			defer cancel()
			_ = call(r, ctx) // any error will do
		})
		Sleep(w.Context(), time.Duration(w.IntN(3))*moment())
	}
	Sleep(w.Context(), callTime)
}

// callTime is the longest timeout of an overlapping call.
const callTime = 500 * time.Millisecond

// isSuspect reports whether the node has wrong files or a wrong state. The procedure that has caused that judges it.
func (n *Node) isSuspect() (suspect bool) {
	n.cluster.world.locked(func() { suspect = n.mistaken || n.wrongUntil == forever })
	return suspect || n.CurrentDisk().Damage().Has(foreignFiles)
}
