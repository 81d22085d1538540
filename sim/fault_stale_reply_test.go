package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// The first ReadIndex request of a process meets the response that was meant for the previous process.
func TestAnswersToEarlierProcesses(t *testing.T) {
	s := Plain()
	s.Faults = s.Faults.With(scenario.FaultStraggle)
	s.Nemesis.EveryNanos = 1e12
	s.Traffic.FollowerReads, s.Traffic.RatePerSecond = 0, 1
	var boots []uint64 // the boot numbers in the responses
	w := newTestWorld(t, &Options{Seed: 1, Scenario: &s, Trace: func(e *TraceEvent) {
		if e.Kind == TraceDeliver && e.Message.Kind == core.KindReadIndexResponse {
			boots = append(boots, uint64(e.Message.ReadIndexResponse.ID.Boot))
		}
	}})
	w.startHosts()
	w.runUntil(1e9)
	h := &w.hosts[(w.leader()+1)%len(w.hosts)]
	for range 2 {
		w.operator().send(plan.OpBarrier, h.index, core.Change{}, 0)
		w.runUntil(w.now + electionNanos(w.scenario))
		h.stop(downCrash)
		h.start()
		w.runUntil(w.now + 2*electionNanos(w.scenario))
	}
	if len(boots) != 3 || boots[0] != boots[1] || boots[1] == boots[2] || w.failure != nil {
		t.Errorf("answers to the processes with the boots %v, want two to the first; %+v", boots, w.failure)
	}
}
