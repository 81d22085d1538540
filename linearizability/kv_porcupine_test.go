package linearizability

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// plainPorcupine checks a history without the pruner and without the rules of searchAllOrders. An unanswered operation
// returns after all others, and may have had no effect.
func plainPorcupine(initial any, h *History) bool {
	var ops []porcupine.Operation
	for i := range h.ops {
		op := &h.ops[i]
		switch op.Outcome {
		case OutcomeKnown:
			ops = append(ops, porcupine.Operation{Input: op, Call: int64(op.Call.Event), Return: int64(op.Return.Event)})
		case OutcomeUnknown:
			ops = append(ops, porcupine.Operation{Input: op, Call: int64(op.Call.Event), Return: math.MaxInt64})
		}
	}

	return porcupine.CheckOperations(porcupine.Model{
		Init:  func() any { return initial },
		Equal: KV{}.Equal,
		Step: func(state, input, _ any) (bool, any) {
			op := input.(*Operation)
			next, ok, err := KV{}.Step(state, op.Input, op.Output)
			if ok && err == nil {
				return true, next
			}
			return op.Outcome == OutcomeUnknown, state
		},
	}, ops)
}

func TestWholeAgreesWithPlainPorcupine(t *testing.T) {
	verdicts := map[Verdict]int{}
	seeds := testsize.Scale(300, 1500, 25_000)
	for seed := range uint64(seeds) {
		choose := seeded(seed)
		h := generate(options{ops: 5 + choose(20), clients: 1 + choose(4), keys: 1 + choose(3), lossy: choose(20),
			refused: choose(10), sessions: choose(2) == 0}, choose)
		for n := choose(3); n > 0; n-- {
			spoil(h, choose)
		}
		got, err := NewChecker(KV{}).Whole(h, WholeStepsMax)
		if err != nil {
			continue // spoil has made a reply that leaves the outcome open
		}

		want := Illegal
		if plainPorcupine(KV{}.Init(), h) {
			want = Ok
		}
		if got.Verdict != want {
			t.Fatalf("seed %d: %s, want %s\n%s", seed, got.Verdict, want, dump(h))
		}
		verdicts[want]++
	}
	if verdicts[Ok] < seeds/6 || verdicts[Illegal] < seeds/6 {
		t.Errorf("the test has become empty: %v", verdicts)
	}
}

// only returns a history in which all other operations are refused, and so have no place in any order.
func only(h *History, group []bool) *History {
	part := h.until(h.events)
	for i := range part.ops {
		if !group[i] {
			part.ops[i].Outcome = OutcomeRefused
			part.ops[i].Point = Point{}
		}
	}
	return part
}

func TestGroupsOfHonestHistoriesAreOk(t *testing.T) {
	for seed := range testsize.Scale[uint64](1000, 4000, 50_000) {
		choose := seeded(seed)
		h := generate(options{ops: 5 + choose(20), clients: 1 + choose(4), keys: 1 + choose(6), sessions: choose(2) == 0}, choose)

		// Clients have used the versions of these answers, so later commands compare versions that no reply shows.
		for i := range h.ops {
			if choose(4) == 0 {
				h.ops[i].forget()
			}
		}

		groups, err := NewChecker(KV{}).groups(h)
		if err != nil {
			t.Fatal(err)
		}
		for _, group := range groups {
			part := only(h, group)
			if r := whole(t, KV{}.Group(), part); r.Verdict == Illegal {
				t.Fatalf("seed %d: Whole rejects a group\n%s", seed, dump(part))
			}
			if r := points(t, KV{}.Group(), part); r.Verdict == Illegal {
				t.Fatalf("seed %d: %s\n%s", seed, r.Violation.Text, dump(part))
			}
		}
	}
}

func TestGroupWithAnUnansweredComparison(t *testing.T) {
	x := []byte("x")
	for _, c := range []struct {
		found kv.Reply
		want  Verdict
	}{
		{kv.Reply{Status: kv.StatusOK, Value: []byte("a"), Version: 6}, Ok},
		{kv.Reply{Status: kv.StatusOK, Value: []byte("b"), Version: 8}, Ok},
		{kv.Reply{Status: kv.StatusOK, Value: []byte("c"), Version: 8}, Illegal},
	} {
		h := sequentialHistory(
			sequentialOp{0, kv.Command{Op: kv.OpPut, Key: x, Value: []byte("a")}, nil},
			sequentialOp{0, kv.Command{Op: kv.OpCompareAndSet, Key: x, Version: 7, Value: []byte("b")}, nil},
			sequentialOp{0, kv.Command{Op: kv.OpGet, Key: x}, &c.found})
		h.Wrote(0, 1)
		h.Wrote(1, 2)
		h.Read(2, 2)

		bySearch, byPoints := whole(t, KV{}.Group(), h).Verdict, points(t, KV{}.Group(), h).Verdict
		if bySearch != c.want || byPoints != c.want {
			t.Errorf("a read of %s is %s by search and %s by points, want %s", c.found.Value, bySearch, byPoints, c.want)
		}
	}
}

// The listed answers must contradict each other even if all others are lost, except those that name the sessions.
func TestContradictionsWithSessionsHold(t *testing.T) {
	checked := 0
	seeds := testsize.Scale(300, 1500, 10_000)
	for seed := range uint64(seeds) {
		choose := seeded(seed)
		h := generate(options{ops: 4 + choose(6), clients: 1 + choose(2), keys: 1 + choose(2), sessions: true}, choose)
		spoil(h, choose)
		r, err := NewChecker(KV{}).Check(h, WholeStepsMax)
		if err != nil || r.Verdict != Illegal {
			continue
		}

		checked++
		part := h.until(h.ops[r.Contradiction.Last].Return.Event)
		for i := range part.ops {
			registers := kv.Op(part.ops[i].Input[1]) == kv.OpRegister
			if !registers && !slices.Contains(r.Contradiction.Ops, OpID(i)) {
				part.ops[i].forget()
			}
		}
		if exhaustive(KV{}, part) {
			t.Fatalf("seed %d: %v is no contradiction\n%s", seed, r.Contradiction.Ops, dump(h))
		}
	}
	if checked < seeds/10 {
		t.Errorf("the test has become empty: %d contradictions", checked)
	}
}

func TestCommandsOfLaterVersionsGetNoVerdict(t *testing.T) {
	x := []byte("x")
	writes := []kv.TxnWrite{{Op: kv.OpPut, Key: x}}
	inputs := map[string][]byte{"upgrade": kv.New(kv.DefaultLimits()).UpgradeCommand(2, 1)}
	for name, c := range map[string]kv.Command{
		"Quota":       {Op: kv.OpPut, Key: x, Quota: 1 << 30},
		"Clock":       {Op: kv.OpPut, Key: x, Clock: 1_800_000_000_000},
		"Fingerprint": {Op: kv.OpPut, Key: x, Session: 1, Serial: 1, Fingerprint: 7},
		"Revision":    {Op: kv.OpTxn, Writes: writes, Revision: true},
		"Wide":        {Op: kv.OpTxn, Writes: writes, Wide: true},
		"Count":       {Op: kv.OpTxn, Writes: writes, Count: true},
		"Claim":       {Op: kv.OpTxn, Writes: writes, Claim: 7},
		"condition":   {Op: kv.OpTxn, Conditions: []kv.Condition{{Kind: kv.ConditionAbsentSince, Key: x, Version: 1}}},
		"too large":   {Op: kv.OpPut, Key: make([]byte, kv.KeyBytesMax+1), Quota: 1},
	} {
		inputs[name] = kv.AppendCommand(nil, &c)
	}

	for name, input := range inputs {
		for _, output := range [][]byte{nil, kv.AppendReply(nil, &kv.Reply{Status: kv.StatusOK})} {
			_, ok, err := KV{}.Step(KV{}.Init(), input, output)
			if !errors.Is(err, errLaterVersion) {
				t.Errorf("%s with the reply %q gives %v, %v", name, output, ok, err)
			}
		}

		// That is the answer of a store which has not been upgraded.
		_, ok, err := KV{}.Step(KV{}.Init(), input, kv.AppendReply(nil, &kv.Reply{Status: kv.StatusBadCommand}))
		if !ok || err != nil {
			t.Errorf("the refusal of %s gives %v, %v", name, ok, err)
		}
	}
}
