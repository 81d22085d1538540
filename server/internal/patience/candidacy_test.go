package patience

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestOnlyExpiredCandidaciesLengthenTheNext(t *testing.T) {
	const timeout = 30
	var c Candidacy
	var term core.Term
	// campaign checks for how many real timeouts a candidacy lasts, if it lasts for own timeouts on its own clock.
	campaign := func(own, want uint32) {
		t.Helper()
		term++
		var elapsed uint32
		for got := uint32(0); got < own*timeout; elapsed++ {
			got += c.Ticks(core.SoftState{Role: core.RoleCandidate, Term: term}, timeout, 1)
		}
		if elapsed != want*timeout {
			t.Errorf("term %d has lasted for %d ticks, want %d", term, elapsed, want*timeout)
		}
	}

	for _, want := range []uint32{10, 15, 25, 45, 85, 165, 325, 325} {
		campaign(2, 2) // a split vote
		campaign(10, want)
	}
	if got := c.Ticks(core.SoftState{Role: core.RoleLeader, Term: term, Leader: 1}, timeout, 7); got != 7 {
		t.Errorf("a leader gets %d of 7 ticks", got)
	}
	campaign(10, 10)
}
