package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

func TestEveryCallIsMadeInEveryRole(t *testing.T) {
	testsize.Slow(t)
	type callInRole struct {
		call hostCall
		role core.Role
	}
	const want = int(hostCalls) * int(core.RoleLeader+1)
	seen := map[callInRole]bool{}

	s := eventful()
	s.Traffic.RatePerSecond = 10
	s.Nemesis.EveryNanos /= 2
	s.Reflexes = []scenario.Reflex{{On: "phase", Do: "call", Percent: 100}}
	for seed := uint64(1); seed <= 100 && len(seen) < want; seed++ {
		roles := map[int]core.Role{}
		r := Run(&Options{Seed: seed, Scenario: &s, Trace: func(e *TraceEvent) {
			switch e.Kind {
			case TraceStart:
				roles[e.Replica] = core.RoleFollower
			case TraceRole:
				roles[e.Replica] = core.Role(e.Words[0])
			case TraceHostCall:
				seen[callInRole{hostCall(e.Words[0]), roles[e.Replica]}] = true
			}
		}})
		if r.Failure != nil {
			t.Fatalf("seed %d: %+v", seed, *r.Failure)
		}
	}
	if len(seen) < want {
		t.Errorf("only %d of %d pairs of a call and a role have occurred: %v", len(seen), want, seen)
	}
}
