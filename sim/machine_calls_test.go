package sim_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// entryCounter is a counter that takes entries of every kind.
type entryCounter struct {
	counter
	applied func(e *core.Entry)
}

func (c *entryCounter) ApplyEntries(entries []core.Entry) (replies [][]byte) {
	for _, e := range entries {
		var reply []byte
		c.applied(&e)
		if e.Kind == core.EntryCommand {
			reply = c.Apply(0, 0, e.Data, nil)
		}
		replies = append(replies, reply)
	}
	return replies
}

// An EntryApplier gets entries of every kind, and OnCall announces each of them.
func TestEntryApplierAndOnCall(t *testing.T) {
	var last sim.Call
	methods, kinds := map[string]bool{}, map[core.EntryKind]bool{}
	applied := func(e *core.Entry) {
		kinds[e.Kind] = true
		if last.Method != "Apply" || last.Entry.EntryID != e.EntryID {
			t.Errorf("entry %v was announced as %+v", e.EntryID, last)
		}
	}
	for seed := uint64(1); len(methods) < 6 || len(kinds) < 3; seed++ {
		r := sim.Run(&sim.Options{Seed: seed, Focus: "snapshots,members", MaxNanos: 20e9,
			OnCall: func(c sim.Call) { last, methods[c.Method] = c, true },
			Workload: func() sim.Workload {
				return counterWorkload{func() replica.StateMachine { return &entryCounter{applied: applied} }}
			}})
		if r.Verdict != sim.Passed || seed == 30 {
			t.Fatalf("seed %d: %v: %+v; calls %v, kinds of entry %v", seed, r.Verdict, r.Failure, methods, kinds)
		}
	}
}

// mute has only empty replies.
type mute struct{ counter }

func (s *mute) Apply(_, _ uint64, _, reply []byte) []byte { return reply }
func (s *mute) Query(_, reply []byte) []byte              { return reply }

// muteWorkload counts the nil outputs that its model receives.
type muteWorkload struct {
	counterWorkload
	unanswered *int
}

func (w muteWorkload) Model() linearizability.Model { return w }
func (muteWorkload) Init() any                      { return 0 }

func (w muteWorkload) Step(state any, _, output []byte) (any, bool, error) {
	if output == nil {
		*w.unanswered++
	}
	return state, len(output) == 0, nil
}

func TestEmptyReplyIsAReply(t *testing.T) {
	s, unanswered := sim.Plain(), 0
	s.Replicas, s.FaultNanos = 1, 1e9
	r := sim.Run(&sim.Options{Seed: 1, Scenario: &s, Workload: func() sim.Workload {
		return muteWorkload{counterWorkload{func() replica.StateMachine { return &mute{} }}, &unanswered}
	}})
	if r.Verdict != sim.Passed || r.Acknowledged == 0 || r.UnknownOps > 0 || unanswered > 0 {
		t.Errorf("%v: %+v; %d operations acknowledged, %d unknown, %d without an output", r.Verdict, r.Failure,
			r.Acknowledged, r.UnknownOps, unanswered)
	}
}
