package serversim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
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

func (r *Replica) transferToItself(ctx context.Context) error {
	return r.submitTransfer(ctx, r.Config.ID)
}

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
		r.Require(at == 0 || at == r.world.Now(), "State calls its function after it has returned")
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

// inspectStatus calls Status.
func (r *Replica) inspectStatus(ctx context.Context) error {
	st, err := r.Server.Status(ctx)
	if err == nil {
		r.checkIndexes(&st.Status)
		r.checkApplied(st.Applied)
	}
	return err
}

// checkApplied checks that a status has reported no applied entry while the state machine was empty.
func (r *Replica) checkApplied(applied core.Index) {
	// Start itself finds the state on the state machine's disk, or loads it after a restore or a recovery.
	w := r.world
	if w.Plan.Durable || w.Plan.Groups > 0 || w.hasUserWorkload() || r.Process.Cluster.Origin != Founded {
		return
	}

	m := r.Server.Measures()
	r.Require(applied == 0 || m.Applies.Read().Count+m.Restores.Read().Count > 0,
		"the status has entry %d as applied, but the state machine is still empty", applied)
}

// read calls Read with an empty query. Unless it is stale, it must see every acknowledged write.
func (r *Replica) read(ctx context.Context) error {
	w := r.world
	if w.hasUserWorkload() { // its state machine may not expect that query
		return nil
	}

	var replied core.Index
	w.locked(func() { replied = w.replied[r.history] })
	level := w.anyLevel()
	result, err := r.Server.Read(ctx, nil, level)
	if err != nil {
		return err
	}
	r.Require(result.Level <= level && (level == server.Stale || result.Index >= replied),
		"a %v read returns %+v, and entry %d was acknowledged", level, result, replied)
	return nil
}

// followLeadership calls Leadership twice. The first result must announce any difference.
func (r *Replica) followLeadership(ctx context.Context) error {
	first := r.Server.Leadership()
	r.Require(first.Leads == (first.Leader == r.Config.ID), "Leadership returns %+v", first)
	r.noteLeader(first.Term, first.Leader)

	<-ctx.Done()
	second := r.Server.Leadership()
	if first.Leader == second.Leader && first.Term == second.Term {
		return nil
	}
	Sleep(r.open, 1) // the loop may be between publishing the new value and closing the channel
	r.Require(isClosed(first.Changed) || r.world.Plan.Pauses(), "Leadership returns %+v after %+v, whose channel is open", second, first)
	return nil
}

// checkLive calls Live, which must not ask for the restart of a running replica. No fault lasts five minutes.
func (r *Replica) checkLive(context.Context) error {
	err := r.Server.Live()
	r.Require(err == nil || isClosed(r.Server.Done()) || r.world.Plan.Pauses(), "Live returns %v", err)
	return err
}

// unsubscribe calls Events, whose channel must be closed once the context is done.
func (r *Replica) unsubscribe(ctx context.Context) error {
	events := r.Server.Events(ctx)
	deadline, _ := ctx.Deadline()
	for range events {
	}
	r.Require(!time.Now().After(deadline) || r.world.Plan.Pauses(), "Events closes its channel %v late", time.Since(deadline))
	return nil
}

// changeNothing calls SubmitChange without an operation, which must be refused, but not for another change while it has time.
func (r *Replica) changeNothing(ctx context.Context) error {
	_, err := r.Server.SubmitChange(ctx, core.Change{})
	r.Require(err != nil, "an empty change succeeds")
	refusal, _ := errors.AsType[*server.RefusedError](err)
	r.Require(refusal == nil || refusal.Reason != core.RefusedChangePending || ctx.Err() != nil,
		"SubmitChange does not wait for the previous change")
	return err
}

// transferToStranger calls Transfer for a replica that has never been a member, which must be refused.
func (r *Replica) transferToStranger(ctx context.Context) error {
	err := r.Server.Transfer(ctx, StrangerIDMin)
	r.Require(err != nil, "a transfer to a stranger succeeds")
	return err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
