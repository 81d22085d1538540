package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A follower that receives from its leader but cannot send to it refuses a read in time. If the read had arrived a few
// ticks earlier, the refusal would be too late, and a violation.
func TestReadsAreRefusedInTime(t *testing.T) {
	for _, earlier := range []uint64{0, 3} {
		w, _ := quietWorld(t, 1, func(s *Scenario) { s.Traffic.RatePerSecond = 1 })
		leader := w.leader()
		h := &w.hosts[(leader+1)%len(w.hosts)]
		links := netsim.TwoSides(len(w.hosts), 0)
		links[h.index] &^= 1 << leader
		w.network.Partition(links)
		w.operator().send(plan.OpBarrier, h.index, core.Change{}, 0)
		w.runUntil(w.now + 2*w.scenario.TickNanos)
		if h.checks().readWaits.pending != 1 {
			t.Fatalf("%d reads wait", h.checks().readWaits.pending)
		}
		h.checks().readWaits.leaderWait.since -= earlier
		w.runUntil(w.now + 3*electionNanos(w.scenario))
		if late := w.failure != nil && w.failure.Property == propertyReadsRefused.Name; late != (earlier > 0) || (!late && h.checks().readWaits.pending != 0) {
			t.Errorf("asked %d ticks earlier: %d reads wait, and %+v", earlier, h.checks().readWaits.pending, w.failure)
		}
	}
}

func TestDrawnRunsOverlapReads(t *testing.T) {
	testsize.Slow(t)
	var rounds, requests int
	for seed := uint64(1); seed <= 200 && min(rounds, requests) == 0; seed++ {
		r := Run(&Options{Seed: seed})
		if r.Failure != nil {
			t.Fatalf("seed %d: %+v", seed, *r.Failure)
		}
		rounds += r.RoundsOverlapped
		requests += r.RequestsOverlapped
	}
	if min(rounds, requests) == 0 {
		t.Errorf("%d rounds and %d requests overlap", rounds, requests)
	}
}
