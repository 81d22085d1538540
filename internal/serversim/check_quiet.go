package serversim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// startingTime is how long after a replica has found its leader its redundant connections may still be closed.
const startingTime = time.Second

// keepQuiet makes every disturbance a violation until the clients stop, if the plan is quiet.
func (w *World) keepQuiet(serving context.Context) {
	if !w.Plan.Quiet() || w.hasUserWorkload() { // a user's state machine may be slow
		return
	}

	w.quiet.Store(Sleep(serving, startingTime))
	<-serving.Done()
	w.quiet.Store(false)
}

// noteDisturbance reports something that only a fault or a procedure can explain.
func (w *World) noteDisturbance(format string, args ...any) {
	if w.quiet.Load() {
		w.Fail(plan.CausedRepairs, "the plan has no fault, but "+fmt.Sprintf(format, args...))
	}
}

// lateCommits is how many mean commits an answer may take. The network's slowest message takes fifteen times the mean.
const lateCommits = 15

// leaderless are the refusals that neither a request nor the load can explain.
var leaderless = []core.RefusalReason{core.RefusedNoLeader, core.RefusedLeadershipLost, core.RefusedTermNotOpen,
	core.RefusedTimeout, core.RefusedTransferring, core.RefusedDiskStalled}

// Answered implements audit.Observer.
func (o *observer) Answered(err error, took time.Duration) {
	refusal, refused := errors.AsType[*server.RefusedError](err)
	failed := errors.Is(err, server.ErrUnknown) || errors.Is(err, server.ErrClosed) ||
		(refused && slices.Contains(leaderless, refusal.Reason))
	if failed || took > o.electionTimeout()+lateCommits*o.world.CommitTime() {
		o.world.noteDisturbance("%v answers a request after %v (error: %v)", o, took, err)
	}
}
