package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A leader whose state machine is stuck, restoring or far behind answers no client, although Raft sees nothing wrong.
// Such a replica therefore declines transfers, and transfers leadership away if it leads. It still campaigns, because
// it may be the only one whose log can win. A replica whose state has diverged is unfit in the same way.

// leaderLagElections is how many election timeouts a leader's state machine may lag. Followers decline after one, so a
// command that is slow on every replica causes no transfer.
const leaderLagElections = 4

// fitness tracks how far the state machine lags behind the commit index.
type fitness struct {
	target   core.Index    // the commit index at since
	since    time.Duration // when the state machine last reached its target
	restores int           // that the state machine has not finished
	unfit    bool
	tried    time.Duration // the last transfer
}

// checkFitness compares states, updates the lag, and starts a transfer if this replica should not lead.
func (l *loop) checkFitness() {
	l.compareStates()
	f, st, diverged := &l.fitness, &l.seen, l.s.comparison.stopped()
	if st.Applied >= f.target && f.restores == 0 {
		f.target, f.since = st.Commit, l.now
	}
	lag, timeout := l.now-f.since, l.electionTimeout()
	if f.restores > 0 { // a restore that is not over at once may take minutes
		lag *= 2 * leaderLagElections
	}
	f.unfit = diverged || lag >= timeout
	l.s.seat.NoteFitness(f.unfit)
	resigns := diverged || lag >= leaderLagElections*timeout+time.Duration(l.patience.Ticks())*l.tick
	if st.Role != core.RoleLeader || st.Successor != 0 || !resigns || l.now-f.tried < timeout/2 {
		return
	}
	f.tried = l.now
	// The core refuses the transfer, and nothing happens, unless another voter is fit.
	l.replica.Transfer(l.wait(&request{kind: requestTransfer, done: func(r Result, err error) {
		if err == nil {
			l.s.logger.Warn("transferred leadership, because the state machine is stuck, far behind or wrong",
				"to", r.Leader)
		}
	}}), 0)
}

// reportFitness tells the leader, in a response, whether this replica can take over.
func (l *loop) reportFitness(m *core.Message) {
	if l.fitness.unfit && m.Kind == core.KindAppendEntriesResponse {
		m.AppendEntriesResponse.Unfit = true
	}
}

// declines reports whether m must be ignored, because of a repair, a tie, or because it asks an unfit replica to take over. The
// leader learns of the latter from the next response.
func (l *loop) declines(m *core.Message) bool {
	return l.fitness.unfit && m.Kind == core.KindTimeoutNow || l.s.comparison.repair.drops(m) || l.s.seat.Yields(m, l.electionTimeout)
}
