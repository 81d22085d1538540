package server

import (
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

// A replica whose state has diverged keeps that state from clients and peers. Its log is intact, so it still votes and
// acknowledges entries. It campaigns only as a last resort, because its log may be the only one that can win, and then
// transfers leadership at once; see checkFitness.

// serves refuses a request that needs the state, if that has diverged.
func (l *loop) serves(r *request) bool {
	if !l.s.comparison.stopped() || (r.kind != requestPropose && r.kind != requestRead && r.kind != requestBarrier) {
		return true
	}
	r.done(Result{}, l.divergedError())
	return false
}

// withholdsAnswer fails a request that was accepted before the divergence was known, and reports whether it has.
func (l *loop) withholdsAnswer(r *request, a *replica.Answer) bool {
	switch {
	case !l.s.comparison.stopped() || a.Kind != replica.AnswerApplied:
		return false
	case a.Read:
		r.done(Result{}, l.divergedError())
	case r.kind == requestPropose:
		r.done(Result{}, ErrUnknown)
	default:
		return false
	}
	return true
}

func (l *loop) divergedError() error {
	refused := &RefusedError{Reason: core.RefusedNoLeader}
	if leader := l.replica.Leader(); leader != 0 && leader != l.s.config.ID {
		refused = &RefusedError{Reason: core.RefusedNotLeader, Leader: leader, Address: l.address(leader)}
	}
	return fmt.Errorf("%w: %w", ErrDiverged, refused)
}

// withholds reports whether m must be dropped, because it would spread a diverged state or start a needless campaign.
func (l *loop) withholds(m *core.Message) bool {
	if !l.s.comparison.stopped() {
		return false
	}
	lastResort := l.now-l.lastContact >= fitness.LagElections*l.electionTimeout()
	return m.Kind == core.KindInstallSnapshot || (m.Kind == core.KindRequestVote && m.RequestVote.Pre && !lastResort)
}

// announceResumed records and reports the end of the quarantine.
func (l *loop) announceResumed(index core.Index) {
	l.s.comparison.publish()
	l.s.markDiverged()
	l.s.logger.Info("this replica's state agrees again, and it resumes serving", "index", index)
	l.s.observers.emit(Event{Kind: EventAgreed, Replica: l.s.config.ID, Term: l.seen.Term, Index: index})
}

// markRetry is the interval between attempts to update the mark, which a full disk may prevent for a while.
const markRetry = time.Second

// markDiverged updates the data directory's mark in the background. Each writer stores the latest value, so their order
// does not matter.
func (s *Server) markDiverged() {
	c := &s.comparison
	c.mark.Store(uint64(c.judge.StoppedAt()))
	s.running.Go(func() {
		c.marking <- struct{}{}
		defer func() { <-c.marking }()
		for first := true; ; first = false {
			err := s.dir.MarkDiverged(core.Index(c.mark.Load()))
			if err != nil && first {
				s.logger.Warn("cannot record the result of the comparison of states yet", "error", err)
			}
			if err == nil || s.context.Err() != nil {
				return
			}
			sleep(s.context, markRetry)
		}
	})
}
