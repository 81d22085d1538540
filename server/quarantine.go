package server

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

// A replica whose state has diverged keeps that state from clients and peers. Its log is intact, so it still votes and
// acknowledges entries. It campaigns only as a last resort, because its log may be the only one that can win, and then
// transfers leadership at once; see health.check.

// quarantine knows whether this replica's state has diverged, says what the replica refuses then, and keeps the mark in
// the data directory. The comparison begins and ends it.
type quarantine struct {
	*raftState
	logger *slog.Logger
	dir    *datadir.Dir

	lifetime *lifetime

	stoppedAt atomic.Uint64 // the checkpoint at which it began, or zero; the writers of the mark read it too
	marking   chan struct{} // the lock of the mark
}

const stoppedMessage = "this replica's state has diverged from the majority's; it serves no reads and does not lead " +
	"until it is repaired"

// init continues the quarantine that the data directory records, unless diverged is zero.
func (q *quarantine) init(diverged core.Index) {
	q.stoppedAt.Store(uint64(diverged))
	q.marking = make(chan struct{}, 1)
}

func (q *quarantine) active() bool { return q.stoppedAt.Load() != 0 }

// serves refuses a request that needs the state, if that has diverged.
func (q *quarantine) serves(r *request) bool {
	if !q.active() || (r.kind != requestPropose && r.kind != requestRead && r.kind != requestBarrier) {
		return true
	}
	r.done(Result{}, q.refusal())
	return false
}

// withholdsAnswer fails a request that was accepted before the divergence was known, and reports whether it has.
func (q *quarantine) withholdsAnswer(r *request, a *replica.Answer) bool {
	switch {
	case !q.active() || a.Kind != replica.AnswerApplied:
		return false
	case a.Read:
		r.done(Result{}, q.refusal())
	case r.kind == requestPropose:
		r.done(Result{}, ErrUnknown)
	default:
		return false
	}
	return true
}

// refusal returns the error for a request that needs the state.
func (q *quarantine) refusal() error {
	refused := &RefusedError{Reason: core.RefusedNoLeader}
	if leader := q.replica.Leader(); leader != 0 && leader != q.id {
		refused = &RefusedError{Reason: core.RefusedNotLeader, Leader: leader, Address: q.address(leader)}
	}
	return fmt.Errorf("%w: %w", ErrDiverged, refused)
}

// withholds reports whether m must be dropped, because it would spread a diverged state or start a needless campaign.
// leaderless is the time since the last contact with a leader.
func (q *quarantine) withholds(m *core.Message, leaderless time.Duration) bool {
	if !q.active() {
		return false
	}
	lastResort := leaderless >= fitness.LagElections*q.electionTimeout()
	return m.Kind == core.KindInstallSnapshot || (m.Kind == core.KindRequestVote && m.RequestVote.Pre && !lastResort)
}

// markRetry is the interval between attempts to update the mark, which a full disk may prevent for a while.
const markRetry = time.Second

// set begins the quarantine at a checkpoint, or ends it if that is zero. It updates the data directory's mark in the
// background. Each writer stores the latest value, so their order does not matter.
func (q *quarantine) set(stoppedAt core.Index) {
	q.stoppedAt.Store(uint64(stoppedAt))
	q.lifetime.running.Go(func() {
		q.marking <- struct{}{}
		defer func() { <-q.marking }()
		for first := true; ; first = false {
			err := q.dir.MarkDiverged(core.Index(q.stoppedAt.Load()))
			if err != nil && first {
				q.logger.Warn("cannot record the result of the comparison of states yet", "error", err)
			}
			if err == nil || q.lifetime.context.Err() != nil {
				return
			}
			sleep(q.lifetime.context, markRetry)
		}
	})
}
