package serversim

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// checkSurvival ends a run. A replica serves from memory, which hides what it has done to its disk. So all machines lose
// power right after a last write, and everything that was acknowledged must come back. All replicas have just reported
// that they are healthy, so any majority must suffice for that.
func (w *World) checkSurvival() {
	sets := w.deployment.Sets()
	var writes sync.WaitGroup
	for _, set := range sets {
		writes.Go(func() {
			w.Await("a last write", func(context.Context) error { return w.probeIn(set, AnyOf(w, set.Members())) })
		})
	}
	writes.Wait()

	committed := make([]core.Index, len(sets))
	for i, set := range sets {
		committed[i] = knownCommit(set)
	}

	absent := w.minority(w.current().Members())
	w.Logf("all machines lose power, and %v stay down", absent)
	w.DisturbAll()() // A check that is still waiting for a machine, such as a stranger's, must learn that it has lost power.
	var majority, rest engine.Undo
	for _, n := range w.current().Members() {
		if slices.Contains(absent, n) {
			rest.Add(n.Down(PowerOff))
		} else {
			majority.Add(n.Down(PowerOff))
		}
	}

	AnyOf(w, w.current().Members()).checkStoredLog()
	majority.Run()
	for i, set := range sets {
		w.checkData(set, AnyOf(w, Without(set.Members(), absent...)), committed[i])
	}

	if !w.Plan.EndsInCalm() {
		return
	}
	rest.Run()
	for _, set := range sets {
		w.Await("convergence after the last power loss", set.Converged)
		w.Await("the comparison of states", func(ctx context.Context) error { return w.compareStates(ctx, set) })
	}
}

// checkStoredLog reads the log of a node that is down, as all offline commands do. It must have every entry once.
func (n *Node) checkStoredLog() {
	w := n.cluster.world
	if w.Plan.Groups > 0 || w.Plan.Options.OwnStorage { // Scan supports neither
		return
	}

	_, err := n.offline(func(p *Process) error {
		return server.Offline{Dir: p.Dir()}.Scan(func(stored server.Contents) error {
			last := stored.SnapshotIndex
			for e, err := range stored.All() {
				if err != nil {
					return err
				}
				if e.Index != last+1 {
					return fmt.Errorf("entry %d follows entry %d", e.Index, last)
				}
				last = e.Index
			}
			if last < stored.Commit {
				return fmt.Errorf("it ends with entry %d, and entry %d is committed", last, stored.Commit)
			}
			return nil
		})
	})
	if err != nil && w.Context().Err() == nil {
		w.Fail(plan.NoLoss, fmt.Sprintf("the log of %v cannot be read offline: %v", n, err))
	}
}

// minority draws as many of the candidates as leave every set a majority.
func (w *World) minority(candidates []*Node) (chosen []*Node) {
	for _, i := range w.NewRandom().Perm(len(candidates)) {
		more := append(slices.Clone(chosen), candidates[i])
		losesQuorum := func(set ReplicaSet) bool { return len(Without(set.Members(), more...)) <= len(set.Members())/2 }
		if !slices.ContainsFunc(w.deployment.Sets(), losesQuorum) {
			chosen = more
		}
	}
	return chosen
}

// knownCommit returns the highest commit index among the replicas that answer at once.
func knownCommit(set ReplicaSet) (index core.Index) {
	for _, r := range replicasOf(set) {
		if st, err := r.Peek(); err == nil {
			index = max(index, st.Commit)
		}
	}
	return index
}

// checkData waits until a member serves, and compares its state with the workload's history, through a backup.
func (w *World) checkData(set ReplicaSet, n *Node, committed core.Index) {
	w.Await("a backup after the last power loss", func(ctx context.Context) error {
		r := set.ReplicaAt(n)
		if r == nil {
			return fmt.Errorf("%v is down", n)
		}
		if _, err := r.BackUp(ctx); err != nil {
			return err
		}

		st, err := r.Server.Status(ctx)
		if err == nil && st.Commit < committed {
			w.Fail(plan.NoLoss, fmt.Sprintf("%v serves %d entries, and %d were committed", r, st.Commit, committed))
		}
		return err
	})
}
