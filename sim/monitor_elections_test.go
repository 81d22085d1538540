package sim

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Each case tells the monitor of something that the replica never saw or did, so the replica seems to misbehave.
func TestStepChecks(t *testing.T) {
	for want, do := range map[string]func(leader, follower *replicaMonitor){
		"has not answered the vote request": func(l, f *replicaMonitor) {
			f.elections.unanswered, f.elections.heldAtMost = bitOf(l.id), 0
			f.checkElectionTurn(f.role)
		},
		"asks for no pre-votes": func(_, f *replicaMonitor) {
			f.elections.quietSince = 0
			f.checkElectionTimer(true)
		},
		"without asking": func(l, f *replicaMonitor) {
			f.elections.noteSent(&core.Message{Kind: core.KindRequestVote, To: l.id,
				RequestVote: core.RequestVote{Pre: true, For: f.role.term + 1}})
			f.checkElectionTurn(role{core.RolePreCandidate, f.role.term, 0})
		},
		"and gives up": func(l, f *replicaMonitor) {
			f.elections.real = tally{open: true, term: f.role.term}
			f.checkBallot(&core.Message{From: l.id, RequestVoteResponse: core.RequestVoteResponse{For: f.role.term}},
				&core.SoftState{Role: core.RoleCandidate, Term: f.role.term})
		},
		"does not campaign after": func(l, f *replicaMonitor) {
			f.transfers.checkTakesOver(&core.Message{Kind: core.KindTimeoutNow, From: l.id, Term: f.role.term,
				TimeoutNow: core.TimeoutNow{Last: f.replica.Core().Status().Last}})
		},
		"unasked": func(l, f *replicaMonitor) { l.transfers.checkCause(f.id) },
		"has responded within its election timeout": func(l, _ *replicaMonitor) {
			l.stepDowns.afterTurn(&core.SoftState{Role: core.RoleFollower, Term: l.role.term})
		},
	} {
		t.Run(want, func(t *testing.T) {
			w, _ := quietWorld(t, 1, func(s *Scenario) { s.Traffic.RatePerSecond = 1 })
			w.runUntil(6 * electionNanos(w.scenario))
			l := w.leader()
			follower := w.hosts[(l+1)%3].checks()
			for !follower.diskIdle() {
				w.runUntil(w.now + 1e6)
			}
			do(w.hosts[l].checks(), follower)
			if w.failure == nil || !strings.Contains(w.failure.Detail, want) {
				t.Errorf("failure: %+v", w.failure)
			}
		})
	}
}
