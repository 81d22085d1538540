package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A leader must notice a lost disk, unless the replica has reported missing entries, which explains what it lacks.
func TestLossThatLooksLikeDamage(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		s := calm()
		s.Spares, s.Operator = 0, scenario.OperatorScenario{}
		w := newTestWorld(t, &Options{Seed: 1, Scenario: &s})
		w.startHosts()
		w.runUntil(2e9)
		l := w.loss()
		l.leader = w.leader()
		l.victim, l.term = (l.leader+1)%s.Replicas, w.hosts[l.leader].role.term
		if damaged {
			l.sawEvent(&w.hosts[l.leader], core.Event{Kind: core.EventEntriesMissing, Replica: w.hosts[l.victim].id})
		}
		for range 2 * noticedWithin {
			w.runUntil(w.now + electionNanos(&s))
			l.watch()
		}
		if blamed := w.failure != nil && w.failure.Property == propertyDiskLostNoticed.Name; blamed == damaged {
			t.Errorf("it misses entries: %t; failure: %+v", damaged, w.failure)
		}
	}
}
