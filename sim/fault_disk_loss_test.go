package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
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

// Only the leader that knew a replica's log can notice that it is gone, so most swift wipes must meet that leader.
func TestWipedDiskIsUsuallyNoticed(t *testing.T) {
	wiped, noticed := 0, 0
	for seed := uint64(1); wiped < 8; seed++ {
		if seed > 100 {
			t.Fatalf("only %d disks were wiped", wiped)
		}
		s := scenario.Bench()
		s.Replicas, s.FaultNanos, s.Traffic.RatePerSecond = 5, 200*electionNanos(&s), 5
		s.Faults = scenario.FaultSet(0).With(scenario.FaultDiskWiped, scenario.FaultIsolate)
		s.SwiftLoss = true
		r := Run(&Options{Seed: seed, Scenario: &s})
		if r.Failure != nil {
			t.Fatalf("seed %d: %s", seed, r.Failure.Detail)
		}
		wiped += int(r.Marks[check.MarkDiskWiped])
		noticed += int(min(r.Marks[check.MarkLossNoticed], 1))
	}
	if 2*noticed <= wiped {
		t.Errorf("leaders have noticed %d of %d wiped disks", noticed, wiped)
	}
}
