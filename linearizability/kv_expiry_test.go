package linearizability

import (
	"fmt"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// untimed is KV without log time, so no key expires.
type untimed struct{ kv KV }

func (m untimed) Init() any           { return m.kv.Init() }
func (m untimed) Equal(a, b any) bool { return m.kv.Equal(a, b) }
func (m untimed) Step(state any, input, output []byte) (any, bool, error) {
	return m.kv.Step(state, input, output)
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

// The search accepts what the real store answers while keys expire, and rejects some reads from an earlier state.
func TestWholeWithExpiry(t *testing.T) {
	dependOnExpiry, rejected := 0, 0
	seeds := testsize.Reduce(600, 3000)
	for seed := range uint64(seeds) {
		choose := seeded(seed)
		o := options{ops: 4 + choose(13), clients: 1 + choose(4), keys: 1 + choose(3), lossy: choose(50)}
		honest := seed%2 == 0
		h := generateExpiring(o, !honest, choose)

		verdict := whole(t, KV{}, h).Verdict
		if verdict == Unknown || (honest && verdict != Ok) {
			t.Fatalf("seed %d: %s\n%s", seed, verdict, dump(h))
		}
		if verdict == Illegal {
			rejected++
		}
		if honest && whole(t, untimed{}, h).Verdict == Illegal {
			dependOnExpiry++
		}
	}

	if rejected < seeds/20 || dependOnExpiry < seeds/10 {
		t.Errorf("the test has become empty: %d histories are rejected, and %d honest ones depend on expiry", rejected, dependOnExpiry)
	}
}
