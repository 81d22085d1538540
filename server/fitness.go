package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A leader whose state machine is stuck, restoring or far behind answers no client, although Raft sees nothing wrong.
// Such a replica therefore declines transfers, and transfers leadership away if it leads. It still campaigns, because
// it may be the only one whose log can win.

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

// checkFitness updates the lag, and starts a transfer if this replica should not lead.
func (l *loop) checkFitness() {
	f, st := &l.fitness, &l.seen
	if st.Applied >= f.target && f.restores == 0 {
		f.target, f.since = st.Commit, l.now
	}
	lag, timeout := l.now-f.since, l.electionTimeout()
	if f.restores > 0 { // a restore that is not over at once may take minutes
		lag *= 2 * leaderLagElections
	}
	f.unfit = lag >= timeout
	if st.Role != core.RoleLeader || st.Successor != 0 || lag < leaderLagElections*timeout || l.now-f.tried < timeout/2 {
		return
	}
	f.tried = l.now
	// The core refuses the transfer, and nothing happens, unless another voter is fit.
	l.replica.Transfer(l.wait(&request{kind: requestTransfer, done: func(r Result, err error) {
		if err == nil {
			l.s.logger.Warn("transferred leadership, because the state machine is stuck or far behind", "to", r.Leader)
		}
	}}), 0)
}

// reportFitness tells the leader, in a response, whether this replica can take over.
func (l *loop) reportFitness(m *core.Message) {
	if l.fitness.unfit && m.Kind == core.KindAppendEntriesResponse {
		m.AppendEntriesResponse.Unfit = true
	}
}

// declines reports whether m asks this replica to take over, and must be ignored. The leader learns why from the next
// response.
func (l *loop) declines(m *core.Message) bool {
	return l.fitness.unfit && m.Kind == core.KindTimeoutNow
}
