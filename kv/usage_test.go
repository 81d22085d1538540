package kv

import (
	"fmt"
	"testing"
)

func TestQuota(t *testing.T) {
	a, b, n := []byte("a"), []byte("b"), []byte("n")
	const used = 2 * (1 + 4 + KeyOverheadBytes)
	txn := func(writes ...TxnWrite) Command { return Command{Op: OpTxn, Writes: writes} }
	for name, c := range map[string]struct {
		command Command
		growth  int
	}{
		"put":             {Command{Op: OpPut, Key: b}, 1 + KeyOverheadBytes},
		"put if absent":   {Command{Op: OpPutIfAbsent, Key: b}, 1 + KeyOverheadBytes},
		"compare and set": {Command{Op: OpCompareAndSet, Key: a, Version: 1, Value: []byte("longer")}, 2},
		"append":          {Command{Op: OpAppend, Key: a, Value: b}, 1},
		"increment":       {Command{Op: OpIncrement, Key: n, Delta: 1}, 1},
		"transaction":     {txn(TxnWrite{Op: OpDelete, Key: a}, TxnWrite{Op: OpPut, Key: b, Value: []byte("longer")}), 2},
		"overwrite":       {Command{Op: OpPut, Key: a, Value: []byte("same")}, 0},
		"decrement":       {Command{Op: OpIncrement, Key: n, Delta: -9000}, -1},
		"expire":          {Command{Op: OpExpire, Key: a, TTL: 5}, 0},
		"delete":          {Command{Op: OpDelete, Key: a}, -used / 2},
		"delete range":    {Command{Op: OpDeleteRange}, -used},
		"rename":          {txn(TxnWrite{Op: OpPut, Key: b, Value: []byte("text")}, TxnWrite{Op: OpDelete, Key: a}), 0},
	} {
		for _, quota := range []int{1, used + c.growth - 1, used + c.growth} {
			s := newStore(t, DefaultLimits()).latest()
			s.put("a", "text")
			s.put("n", "9999")
			before := s.Digest()
			c.command.Quota = uint64(max(quota, 1))
			what := fmt.Sprint(name, " with a quota of ", quota)
			if r := s.do(c.command); c.growth > 0 && quota < used+c.growth {
				equal(t, what, showReply(AppendReply(nil, r)), showReply(AppendReply(nil, &Reply{Status: StatusFull})))
				equal(t, what+", digest", s.Digest(), before)
			} else {
				equal(t, what, r.Status, StatusOK)
				equal(t, what+", size", int(s.StateBytes()), used+c.growth)
			}
		}
	}
}

// A retry gets its first reply, although the store is full by then.
func TestQuotaSparesRetries(t *testing.T) {
	s := newStore(t, DefaultLimits()).latest()
	c := increment(s.register(), 1)
	equal(t, "first", s.do(c).Number, 1)
	c.Quota = 1
	equal(t, "retry", s.do(c).Number, 1)
}

func TestUsage(t *testing.T) {
	memory := newStore(t, DefaultLimits()).latest()
	engine := (&store{Machine: NewOn(DefaultLimits(), newCountingEngine()), t: t}).latest()
	for _, s := range []*store{memory, engine} {
		s.fill("a", 300, 1000, 0)
		s.fill("b", 200, 1000, 5)
		s.fill("c", 100, 1000, 50)
		s.fill("d", 100, 1000, ExpiresAt(7000))
		s.tick = 5
		s.do(Command{Op: OpTxn})
		u := s.Usage()
		equal(t, "usage", u, Usage{Keys: 500, Expiring: 200, Bytes: 700 * (1007 + KeyOverheadBytes),
			MemoryBytes: u.MemoryBytes, NextExpiry: 7000})
		equal(t, "sample", fmt.Sprint(s.SampleDeadlines(4)), fmt.Sprint([]uint64{50, ExpiresAt(7000)}))
	}
	equal(t, "in memory", memory.Usage().MemoryBytes, memory.StateBytes())
	if got := engine.Usage().MemoryBytes; got < 400*expiryMemoryBytes || got > engine.StateBytes()/10 {
		t.Errorf("%d bytes of memory with an engine", got)
	}
}
