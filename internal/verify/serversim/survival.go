package serversim

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// checkSurvival ends a run. A replica serves from memory, which hides what it has done to its disk. So all machines lose
// power right after a last write, and everything that was acknowledged must come back. All replicas have just reported
// that they are healthy, so any majority must suffice for that.
func (w *World) checkSurvival() {
	sets := w.deployment.sets()
	var writes sync.WaitGroup
	for _, set := range sets {
		writes.Go(func() {
			w.await("a last write", func(context.Context) error { return w.probeIn(set, anyOf(w, set.members())) })
		})
	}
	writes.Wait()

	committed := make([]core.Index, len(sets))
	for i, set := range sets {
		committed[i] = knownCommit(set)
	}

	absent := w.minority(w.current().members())
	w.Logf("all machines lose power, and %v stay down", absent)
	var majority, rest engine.Undo
	for _, n := range w.current().members() {
		if slices.Contains(absent, n) {
			rest.Add(n.down(powerOff))
		} else {
			majority.Add(n.down(powerOff))
		}
	}

	majority.Run()
	for i, set := range sets {
		w.checkData(set, anyOf(w, without(set.members(), absent...)), committed[i])
	}

	rest.Run()
	for _, set := range sets {
		w.await("convergence after the last power loss", set.converged)
		w.await("the comparison of states", func(ctx context.Context) error { return w.compareStates(ctx, set) })
	}
}

// minority draws as many of the candidates as leave every set a majority.
func (w *World) minority(candidates []*node) (chosen []*node) {
	for _, i := range w.NewRandom().Perm(len(candidates)) {
		more := append(slices.Clone(chosen), candidates[i])
		losesQuorum := func(set replicaSet) bool { return len(without(set.members(), more...)) <= len(set.members())/2 }
		if !slices.ContainsFunc(w.deployment.sets(), losesQuorum) {
			chosen = more
		}
	}
	return chosen
}

// knownCommit returns the highest commit index among the replicas that answer at once.
func knownCommit(set replicaSet) (index core.Index) {
	for _, r := range replicasOf(set) {
		if st, err := r.peek(); err == nil {
			index = max(index, st.Commit)
		}
	}
	return index
}

// checkData waits until a member serves, and compares its state with the workload's history, through a backup.
func (w *World) checkData(set replicaSet, n *node, committed core.Index) {
	w.await("a backup after the last power loss", func(ctx context.Context) error {
		r := set.replicaAt(n)
		if r == nil {
			return fmt.Errorf("%v is down", n)
		}
		if _, err := r.backUp(ctx, new(backupFile)); err != nil {
			return err
		}

		st, err := r.Server.Status(ctx)
		if err == nil && st.Commit < committed {
			w.Fail(plan.NoLoss, fmt.Sprintf("%v serves %d entries, and %d were committed", r, st.Commit, committed))
		}
		return err
	})
}
