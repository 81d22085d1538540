package kvload

import (
	"bytes"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// A single store without a cluster gives the kv clients the same answers as the model, with retries and with restarts
// from snapshots. A simulation takes a thousand times as long per operation, so this test finds bugs in the store, the
// model or the clients first.
func TestKVClientsOfOneStore(t *testing.T) {
	seeds, operations := testsize.Pick[uint64](5, 64), 4000
	if testing.Short() {
		seeds = min(seeds, 16)
	}
	for seed := range seeds {
		choices := choice.New(seed)
		own := choices.Stream("test", 0, 0)
		s := scenario.TrafficScenario{
			Keys: 1 + choices.Choose(own, 20), ValueBytes: 8 << choices.Choose(own, 8), Sessions: 80, ReadsInLog: 30, Deadlines: 30,
			Operations:  []uint32{4, 4, 2, 2, 2, 2, 1, 1, 1, 1, 2, 1, 1},
			SessionsMax: uint64(2 + choices.Choose(own, 4)), SessionTicks: uint64(10 + choices.Choose(own, 100)),
		}
		w := New(&s, Run{})
		m := w.Machine()
		callers := make([]*caller, 4)
		for i := range callers {
			c := workload.Choices(plan.NewChooser(choices, choices.Stream("client", uint64(i), 0)))
			callers[i] = w.Caller(i, &c).(*caller)
		}
		callers[0].edge.script.kind = scriptKind(seed % 5)
		var h linearizability.History
		index, time := uint64(0), uint64(0)
		for n := range operations {
			k := callers[choices.Choose(own, len(callers))]
			k.edge.wide = true
			o := k.Next(nil)
			id := h.Call(k.n, uint64(n), o.Bytes)
			var reply []byte
			if o.Read {
				reply = m.Query(o.Bytes, nil)
				h.Read(id, index)
			} else {
				index, time = index+1, time+uint64(choices.Choose(own, 4))
				if choices.Chance(own, 1, 50) {
					time += s.SessionTicks - 2
				}
				reply = m.Apply(index, time, o.Bytes, nil)
				if w.Model().(linearizability.Timed).Passes(o.Bytes) {
					h.Passed(index, time)
				}
				if !w.Repeated(m) {
					h.Wrote(id, index)
				}
			}
			if o.Once && choices.Chance(own, 1, 8) {
				index++
				if again := m.Apply(index, time, o.Bytes, nil); !w.Repeated(m) || !bytes.Equal(again, reply) {
					t.Fatalf("seed %d: %s, and when repeated %q", seed, w.Model().(linearizability.KV).Describe(o.Bytes, reply), again)
				}
			}
			if k.Done(reply) {
				h.Return(id, uint64(n), reply)
			} else {
				h.GiveUp(id, uint64(n))
			}
			if choices.Chance(own, 1, 200) {
				var snapshot bytes.Buffer
				if _, err := m.Snapshot().WriteTo(&snapshot); err != nil {
					t.Fatal(err)
				}
				digest := m.Digest()
				m = w.Machine()
				if err := m.Restore(&snapshot); err != nil || m.Digest() != digest {
					t.Fatalf("seed %d: restored: %v", seed, err)
				}
			}
		}
		if full := m.(machine).DigestFull(); full != m.Digest() {
			t.Errorf("seed %d: digest %#x, computed again %#x", seed, m.Digest(), full)
		}
		if r, err := linearizability.NewChecker(w.Model()).Points(&h); err != nil || r.Verdict != linearizability.Ok {
			t.Fatalf("seed %d: %v\n%.2000s", seed, err, r.Violation.Text)
		}
	}
}
