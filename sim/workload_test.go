package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim/internal/kvload"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Sessions that expire a tick early or late are a violation, although all replicas agree.
func TestSessionsEndInTime(t *testing.T) {
	for _, early := range []int{-1, 0, 1} {
		found := false
		for seed := range testsize.Pick[uint64](3, 10) {
			s := scenario.Bench()
			s.Faults, s.Traffic.Sessions, s.Traffic.SessionTicks = 0, 100, 20
			w := newTestWorld(t, &Options{Seed: seed, Scenario: &s})
			w.workload.(*kvload.Workload).SessionModel.Ticks += uint64(early)
			w.startHosts()
			w.runUntil(5e9)
			found = found || (w.failure != nil && w.failure.Property == propertySessions.Name)
		}
		if found != (early != 0) {
			t.Errorf("%d ticks too early: found %v", early, found)
		}
	}
}

// The watcher's reads are in the history, as those of an extra client, so the model checks them.
func TestWatchIsJudged(t *testing.T) {
	s := scenario.Bench()
	s.Traffic.WatchBytes = 1 << 16
	r := Run(&Options{Seed: 1, Scenario: &s, KeepHistory: true})
	if r.Verdict != Passed {
		t.Fatalf("%v: %+v", r.Verdict, r.Failure)
	}
	answered, keys := 0, 0
	for _, op := range r.History.Operations() {
		if op.Client != s.Traffic.Clients || op.Outcome != linearizability.OutcomeKnown {
			continue
		}
		var got kv.Reply
		if err := kv.DecodeReply(op.Output, &got); err != nil {
			t.Fatal(err)
		}
		answered++
		keys += len(got.Items)
	}
	if answered < 100 || keys < answered {
		t.Errorf("%d answers with %d keys", answered, keys)
	}
}
