package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A leader of five hears two followers, of which the second stores nothing new. The other two are cut off.
func TestStuckLeaderMayStepDownOnlyForAnotherQuorum(t *testing.T) {
	const commit = 50
	for name, c := range map[string]struct {
		firstAcknowledged core.Index
		ticksEarly        uint64
		permitted         bool
	}{
		"the first stores entries": {commit + 1, 0, true},
		"one tick too early":       {commit + 1, 1, false},
		"the first hangs too":      {commit, 0, false},
		"the first catches up":     {commit - 1, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, func(s *Scenario) { s.Replicas, s.Traffic.RatePerSecond = 5, 1 })
			w.runUntil(w.now + stuckTimeouts*electionNanos(w.scenario))
			h := &w.hosts[w.leader()]
			now := h.clock.Delivered

			sc := stepDownCheck{host: h, commit: commit, commitSince: now - stuckTimeouts*h.electionTicksMin() + c.ticksEarly}
			sc.peers[(h.index+1)%5] = peerResponses{latest: tickAt(now), acknowledged: c.firstAcknowledged}
			sc.peers[(h.index+2)%5] = peerResponses{latest: tickAt(now), acknowledged: commit}
			sc.afterTurn(&core.SoftState{Role: core.RoleFollower, Term: h.role.term})

			if permitted := w.failure == nil; permitted != c.permitted {
				t.Errorf("failure: %+v", w.failure)
			}
		})
	}
}
