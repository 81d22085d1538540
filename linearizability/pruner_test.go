package linearizability

import (
	"fmt"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// unprunedTimed is KV with expiry, but without the pruner.
type unprunedTimed struct{ unpruned }

func (m unprunedTimed) Passes(input []byte) bool { return m.kv.Passes(input) }
func (m unprunedTimed) StepAt(state any, time uint64, input, output []byte) (any, bool, error) {
	return m.kv.StepAt(state, time, input, output)
}

// monotonic is unprunedTimed, but rejects an order in which log time decreases.
type monotonic struct{ unprunedTimed }

type monotonicState struct {
	store any
	time  uint64
}

func (m monotonic) Init() any { return monotonicState{store: m.kv.Init()} }

// Step is used for an operation without a log time, which does not move the clock.
func (m monotonic) Step(state any, input, output []byte) (any, bool, error) {
	s := state.(monotonicState)
	next, ok, err := m.kv.Step(s.store, input, output)
	return monotonicState{next, s.time}, ok, err
}

func (m monotonic) StepAt(state any, time uint64, input, output []byte) (any, bool, error) {
	s := state.(monotonicState)
	next, ok, err := m.kv.StepAt(s.store, time, input, output)
	return monotonicState{next, time}, ok && time >= s.time, err
}

func (m monotonic) Equal(a, b any) bool {
	x, y := a.(monotonicState), b.(monotonicState)
	return x.time == y.time && m.kv.Equal(x.store, y.store)
}

// expiringWrite draws a write that sets a short deadline, or that passes over an expired key.
func expiringWrite(keys int, choose func(n int) int) kv.Command {
	key := func() []byte { return fmt.Appendf(nil, "k%03d", choose(keys)) }
	ttl := func() uint64 { return uint64(choose(6)) }
	when := func() kv.ExpireWhen { return kv.ExpireWhen(choose(int(kv.ExpireIfSooner) + 1)) }
	put := kv.TxnWrite{Op: kv.OpPut, Key: key(), Value: fmt.Appendf(nil, "%d", choose(3)), TTL: ttl()}
	switch choose(8) {
	case 0:
		return kv.Command{Op: kv.OpExpire, Key: key(), TTL: ttl(), When: when()}
	case 1:
		return kv.Command{Op: kv.OpDeleteRange, Key: key()}
	case 2:
		return kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{put, {Op: kv.OpDelete, Key: key()}}}
	case 3:
		return kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{put, {Op: kv.OpExpire, Key: key(), TTL: ttl(), When: when()}}}
	}
	return kv.Command{Op: kv.OpPut, Key: put.Key, Value: put.Value, TTL: put.TTL}
}

// generateExpiring makes a history with deadlines. It replaces most writes of a generated history, and takes the replies from
// the real store, whose log time advances at random. If stale is set, some reads are answered from an earlier state.
func generateExpiring(o options, stale bool, choose func(n int) int) *History {
	h := generate(o, choose)
	var writes, reads []*Operation // the writes are in log order
	for i := range h.ops {
		op := &h.ops[i]
		switch op.Point.Kind {
		case PointWrite:
			writes = append(writes, op)
		case PointRead:
			reads = append(reads, op)
			if stale && choose(2) == 0 {
				op.Point.Index -= uint64(choose(int(op.Point.Index) + 1))
			}
		}
	}
	slices.SortFunc(writes, func(a, b *Operation) int { return int(a.Point.Index) - int(b.Point.Index) })

	machine := kv.New(kv.DefaultLimits())
	now := uint64(1)
	record := func(op *Operation, reply []byte) {
		op.Point.Time = now
		if op.Outcome == OutcomeKnown {
			op.Output = slices.Clone(reply)
		}
	}
	readAt := func(index uint64) {
		for _, op := range reads {
			if op.Point.Index == index {
				record(op, machine.Query(op.Input, nil))
			}
		}
	}

	readAt(0)
	for _, op := range writes {
		if choose(4) > 0 {
			c := expiringWrite(o.keys, choose)
			op.Input = kv.AppendCommand(nil, &c)
		}
		now += uint64(choose(4))
		record(op, machine.Apply(op.Point.Index, now, op.Input, nil))
		readAt(op.Point.Index)
	}
	return h
}

// With keys that expire, the pruner rejects no order in which log time does not decrease, and never turns Illegal into Ok.
func TestPrunerKeepsVerdictsWithExpiry(t *testing.T) {
	verdicts := map[Verdict]int{}
	dependOnExpiry, differ := 0, 0
	seeds := testsize.Reduce(600, 3000)
	for seed := range uint64(seeds) {
		choose := seeded(seed)
		o := options{ops: 4 + choose(13), clients: 1 + choose(4), keys: 1 + choose(3), lossy: choose(50)}
		honest := seed%3 == 0
		h := generateExpiring(o, !honest, choose)
		if seed%3 == 2 {
			spoil(h, choose)
		}

		with := whole(t, KV{}, h).Verdict
		without := whole(t, unprunedTimed{}, h).Verdict
		if with == Unknown || (honest && with != Ok) {
			t.Fatalf("seed %d: %s\n%s", seed, with, dump(h))
		}
		if with != without {
			differ++
			if with != Illegal || whole(t, monotonic{}, h).Verdict != Illegal {
				t.Fatalf("seed %d: %s with the pruner, and %s without\n%s", seed, with, without, dump(h))
			}
		}

		verdicts[with]++
		if honest && whole(t, unpruned{}, h).Verdict == Illegal { // this model ignores log time
			dependOnExpiry++
		}
	}

	t.Logf("verdicts %v; %d differ; %d honest histories depend on expiry", verdicts, differ, dependOnExpiry)
	if verdicts[Ok] < seeds/6 || verdicts[Illegal] < seeds/10 || dependOnExpiry < seeds/10 {
		t.Error("the test has become empty")
	}
}

// sequentialOp is an operation that ends before the next is called. A nil reply means that its outcome is unknown.
type sequentialOp struct {
	time    uint64
	command kv.Command
	reply   *kv.Reply
}

func sequentialHistory(ops ...sequentialOp) *History {
	h := &History{}
	for client, op := range ops {
		id := h.Call(client, 0, kv.AppendCommand(nil, &op.command))
		h.ops[id].Point.Time = op.time
		if op.reply != nil {
			h.Return(id, 0, kv.AppendReply(nil, op.reply))
		}
	}
	return h
}

// The example in pruner.go.
func TestPrunerFindsCandidates(t *testing.T) {
	x, y := []byte("x"), []byte("y")
	h := sequentialHistory(
		sequentialOp{0, kv.Command{Op: kv.OpPut, Key: x, Value: []byte("a")}, nil},
		sequentialOp{0, kv.Command{Op: kv.OpPut, Key: x, Value: []byte("b")}, nil},
		sequentialOp{0, kv.Command{Op: kv.OpPut, Key: y, Value: []byte("c")}, nil},
		sequentialOp{0, kv.Command{Op: kv.OpPut, Key: y, Value: []byte("d")}, &kv.Reply{Status: kv.StatusOK, Version: 1}},
		sequentialOp{0, kv.Command{Op: kv.OpGet, Key: x}, &kv.Reply{Status: kv.StatusOK, Version: 3, Value: []byte("b")}},
		sequentialOp{0, kv.Command{Op: kv.OpGet, Key: y}, &kv.Reply{Status: kv.StatusOK, Version: 1, Value: []byte("d")}},
	)

	var candidates [][]OpID
	for _, r := range (KV{}).newPruner(h.ops).revisions {
		candidates = append(candidates, r.candidates)
	}
	if got := fmt.Sprint(candidates); got != "[[] [] [0] [1]]" {
		t.Errorf("the candidates by revision are %s, want A for 2 and B for 3", got)
	}
	if v := whole(t, KV{}, h).Verdict; v != Ok {
		t.Errorf("the verdict is %s", v)
	}
}

// An unanswered range deletion passes over y, which has expired, and deletes x. A later read still finds y, at an earlier log
// time. Only the pruner notices that stale read.
func TestPrunerRejectsStaleReadOfExpiredKey(t *testing.T) {
	x, y := []byte("x"), []byte("y")
	h := sequentialHistory(
		sequentialOp{1, kv.Command{Op: kv.OpPut, Key: y, TTL: 9}, &kv.Reply{Status: kv.StatusOK, Version: 1}},
		sequentialOp{1, kv.Command{Op: kv.OpPut, Key: x}, &kv.Reply{Status: kv.StatusOK, Version: 2}},
		sequentialOp{20, kv.Command{Op: kv.OpDeleteRange}, nil},
		sequentialOp{20, kv.Command{Op: kv.OpPut, Key: x}, &kv.Reply{Status: kv.StatusOK, Version: 4}},
		sequentialOp{1, kv.Command{Op: kv.OpGet, Key: y}, &kv.Reply{Status: kv.StatusOK, Version: 1, Deadline: 10}},
	)

	for _, c := range []struct {
		model Model
		want  Verdict
	}{{KV{}, Illegal}, {monotonic{}, Illegal}, {unprunedTimed{}, Ok}} {
		if got := whole(t, c.model, h).Verdict; got != c.want {
			t.Errorf("%T: %s, want %s", c.model, got, c.want)
		}
	}
}

// An unanswered transaction makes revision 2 and names y, which outlives that revision, because its expire is skipped.
func TestPrunerAllowsSkippedExpire(t *testing.T) {
	x, y := []byte("x"), []byte("y")
	writes := []kv.TxnWrite{{Op: kv.OpPut, Key: x}, {Op: kv.OpExpire, Key: y, TTL: 5, When: kv.ExpireIfAny}}
	h := sequentialHistory(
		sequentialOp{1, kv.Command{Op: kv.OpPut, Key: y}, &kv.Reply{Status: kv.StatusOK, Version: 1}},
		sequentialOp{2, kv.Command{Op: kv.OpTxn, Writes: writes}, nil},
		sequentialOp{2, kv.Command{Op: kv.OpGet, Key: x}, &kv.Reply{Status: kv.StatusOK, Version: 2}},
		sequentialOp{2, kv.Command{Op: kv.OpGet, Key: y}, &kv.Reply{Status: kv.StatusOK, Version: 1}},
	)

	if v := whole(t, KV{}, h).Verdict; v != Ok {
		t.Errorf("the verdict is %s", v)
	}
}
