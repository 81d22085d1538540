package sim

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// When the leader's disk stalls permanently, another replica leads within an election timeout, clients are answered,
// and leadership stays there.
func TestStalledLeaderIsReplacedInTime(t *testing.T) {
	testsize.Slow(t)
	seeds := testsize.Pick(6, 200)
	if testing.Short() {
		seeds = min(seeds, 12)
	}
	var elected, answered []uint64 // in hundredths of the upper election timeout
	for seed := uint64(1); seed <= uint64(seeds); seed++ {
		s := Plain()
		s.Replicas = []int{3, 5}[seed%2]
		s.ElectionTicks = []uint32{30, 40, 60}[seed%3]
		s.HeartbeatTicks = s.ElectionTicks / 5
		const stalls = 10e9
		s.FaultNanos = stalls + 40*electionNanos(&s)
		s.Schedule = []Step{{AtNanos: stalls + seed*1e6, Do: "disk-stall", Replicas: []string{plan.WhoLeader}, ForNanos: 1e12}}
		at, leader, leaders, first := uint64(0), -1, 0, uint64(0)
		r := Run(&Options{Seed: seed, Scenario: &s, Trace: func(e *TraceEvent) {
			switch {
			case e.At >= s.FaultNanos:
			case e.Kind == TraceDirected && at == 0:
				at = e.At
			case e.Kind == TraceRole && core.Role(e.Words[0]) == core.RoleLeader:
				if at == 0 {
					leader = e.Replica
				} else {
					leaders++
					if leaders == 1 {
						elected = append(elected, (e.At-at)*100/(2*electionNanos(&s)))
						if e.Replica == leader {
							t.Errorf("seed %d: the same replica leads again", seed)
						}
					}
				}
			case e.Kind == TraceReturn && leaders > 0 && first == 0:
				first = e.At
				answered = append(answered, (e.At-at)*100/(2*electionNanos(&s)))
			}
		}})
		if r.Verdict != Passed || leaders != 1 || first == 0 {
			t.Errorf("seed %d: %v, %d new leaders, %+v", seed, r.Verdict, leaders, r.Failure)
		}
	}
	for what, took := range map[string][]uint64{"a new leader": elected, "an answer": answered} {
		slices.Sort(took)
		if len(took) < seeds {
			t.Fatalf("%s in %d of %d runs", what, len(took), seeds)
		}
		median, most := took[seeds/2], took[seeds*99/100]
		t.Logf("%s: median %d %%, 99 %% within %d %% of an election timeout", what, median, most)
		if median > 100 || most > 200 {
			t.Errorf("%s comes too late", what)
		}
	}
}
