package kvtest

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"pgregory.net/rapid"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// storeKeys is a small set, so that commands often use the same key.
var storeKeys = [][]byte{
	{}, {0}, []byte("a"), []byte("a\x00"), []byte("ab"), []byte("b"), {0xff}, {0xff, 0xff}, bytes.Repeat([]byte{0xff}, kv.KeyBytesMax),
}

// testStore applies the same commands to a store on the engine and to one in memory. They must return the same replies
// and write the same snapshots, and each must be able to restore the other's.
func testStore(t *testing.T, e kv.Engine) {
	limits := kv.Limits{SessionsMax: 3, SessionBytesMax: 1 << 10, SessionTicks: 50}
	rapid.Check(t, func(t *rapid.T) {
		want, got := kv.New(limits), kv.NewOn(limits, e)
		var held io.WriterTo
		var heldBytes []byte
		defer func() {
			if held != nil {
				_ = held.(io.Closer).Close()
			}
		}()
		index, time := uint64(0), uint64(0)
		for range rapid.IntRange(1, 60).Draw(t, "commands") {
			index++
			time += uint64(rapid.SampledFrom([]int{0, 0, 1, 5, 30}).Draw(t, "ticks"))
			c := drawCommand(t, want, index)
			command := kv.AppendCommand(nil, c)
			if c.ReadOnly() && c.Session == 0 {
				if a, b := got.Query(command, nil), want.Query(command, nil); !bytes.Equal(a, b) {
					t.Fatalf("query %v: %s, want %s", c.Op, showReply(a), showReply(b))
				}
			}
			if a, b := got.Apply(index, time, command, nil), want.Apply(index, time, command, nil); !bytes.Equal(a, b) {
				t.Fatalf("%v: %s, want %s", c.Op, showReply(a), showReply(b))
			}
			must(t, got.Err())
			if got.Digest() != want.Digest() || got.Len() != want.Len() || got.Events() != want.Events() {
				t.Fatalf("%v: digest %#x, %d keys, events %b; want %#x, %d, %b", c.Op, got.Digest(), got.Len(), got.Events(), want.Digest(), want.Len(), want.Events())
			}
			switch rapid.IntRange(0, 20).Draw(t, "then") {
			case 20: // hold a snapshot while the store changes
				if held == nil {
					held, heldBytes = got.Snapshot(), written(t, want.Snapshot())
				}
			case 19: // each restores the other's snapshot
				a, b := snapshot(t, got), snapshot(t, want)
				if !bytes.Equal(a, b) {
					t.Fatalf("the snapshots differ")
				}
				must(t, got.Restore(bytes.NewReader(b)))
				must(t, want.Restore(bytes.NewReader(a)))
			}
		}
		if got.DigestFull() != want.Digest() {
			t.Fatalf("digest computed again %#x, want %#x", got.DigestFull(), want.Digest())
		}
		if !bytes.Equal(snapshot(t, got), snapshot(t, want)) {
			t.Fatalf("the final snapshots differ")
		}
		if held != nil && !bytes.Equal(written(t, held), heldBytes) {
			t.Fatalf("a snapshot has changed since it was taken")
		}
	})
}

// testLargeRanges deletes overlapping ranges that are large enough to be deleted as a whole, and refills them.
func testLargeRanges(t *testing.T, e kv.Engine) {
	want, got := kv.New(kv.DefaultLimits()), kv.NewOn(kv.DefaultLimits(), e)
	apply := func(command []byte) {
		index := want.Index() + 1
		if a, b := got.Apply(index, 0, command, nil), want.Apply(index, 0, command, nil); !bytes.Equal(a, b) {
			t.Fatalf("%s, want %s (%v)", showReply(a), showReply(b), got.Err())
		}
	}
	_, latest := want.Versions()
	apply(want.UpgradeCommand(latest, 1))
	for round, r := range [][2]string{{"0100", "1100"}, {"", "0900"}, {"0700", ""}, {"", ""}} {
		for i := range 1500 {
			apply(kv.AppendCommand(nil, &kv.Command{Op: kv.OpPutIfAbsent, Key: fmt.Appendf(nil, "%04d", i),
				Value: fmt.Append(nil, round)}))
		}
		held, heldBytes := got.Snapshot(), snapshot(t, want)
		apply(kv.AppendCommand(nil, &kv.Command{Op: kv.OpDeleteRange, Key: []byte(r[0]), End: []byte(r[1])}))
		apply(kv.AppendCommand(nil, &kv.Command{Op: kv.OpScan, Reverse: true}))
		if !bytes.Equal(snapshot(t, got), snapshot(t, want)) || !bytes.Equal(written(t, held), heldBytes) {
			t.Fatalf("the snapshots differ after deleting %q", r)
		}
		must(t, held.(io.Closer).Close())
	}
}

// drawCommand draws a command of any kind, sometimes in a session.
func drawCommand(t *rapid.T, m *kv.Machine, index uint64) *kv.Command {
	key := rapid.SampledFrom(storeKeys)
	value := rapid.SampledFrom([]string{"", "1", "20", "text", string(longestValue[:300])})
	ttl := rapid.SampledFrom([]uint64{0, 0, 1, 7, 40, kv.KeepTTL})
	number := func(most int, what string) int { return rapid.IntRange(0, most).Draw(t, what) }
	version := func() uint64 { return m.Revision() - min(m.Revision(), uint64(number(3, "version before the last"))) }
	c := &kv.Command{Op: kv.Op(1 + number(int(kv.OpPassTime)-1, "op")), Key: key.Draw(t, "key")}
	switch c.Op {
	case kv.OpRegister, kv.OpPassTime:
		return &kv.Command{Op: c.Op}
	case kv.OpCloseSession:
		return &kv.Command{Op: c.Op, Session: 1 + uint64(number(int(index), "session"))}
	case kv.OpPut, kv.OpPutIfAbsent, kv.OpCompareAndSet:
		c.Value, c.TTL = []byte(value.Draw(t, "value")), ttl.Draw(t, "ttl")
		if c.Op == kv.OpCompareAndSet {
			c.Version = version()
		}
	case kv.OpAppend:
		c.Value = []byte(value.Draw(t, "value"))
	case kv.OpIncrement:
		c.Delta = int64(number(9, "delta"))
	case kv.OpExpire:
		c.TTL, c.When = uint64(number(20, "ttl")), kv.ExpireWhen(number(int(kv.ExpireIfSooner), "when"))
	case kv.OpScan, kv.OpScanPrefix:
		c.Limit, c.Reverse = uint32(number(4, "limit")), rapid.Bool().Draw(t, "reverse")
		if c.Op == kv.OpScan {
			c.End = key.Draw(t, "end")
		}
	case kv.OpDeleteRange:
		c.End = key.Draw(t, "end")
	case kv.OpTxn:
		c.Key = nil
		for range number(2, "reads") {
			c.Reads = append(c.Reads, key.Draw(t, "read"))
		}
		if number(3, "condition") == 0 {
			c.Conditions = []kv.Condition{{Kind: kv.ConditionVersion, Key: key.Draw(t, "of"), Version: version()}}
		}
		for range number(4, "writes") {
			w := kv.TxnWrite{Op: rapid.SampledFrom([]kv.Op{kv.OpPut, kv.OpDelete, kv.OpAppend, kv.OpIncrement, kv.OpExpire}).Draw(t, "write"), Key: key.Draw(t, "of")}
			switch w.Op {
			case kv.OpPut:
				w.Value, w.TTL = []byte(value.Draw(t, "value")), ttl.Draw(t, "ttl")
			case kv.OpAppend:
				w.Value = []byte(value.Draw(t, "value"))
			case kv.OpIncrement:
				w.Delta = 1
			case kv.OpExpire:
				w.TTL = uint64(number(20, "ttl"))
			}
			c.Writes = append(c.Writes, w)
		}
	}
	if number(3, "in a session") == 0 {
		c.Session, c.Serial = 1+uint64(number(int(index), "session")), 1+uint64(number(3, "serial"))
	}
	return c
}

// snapshot takes a snapshot and returns its bytes.
func snapshot(t fataler, m *kv.Machine) []byte {
	t.Helper()
	s := m.Snapshot()
	b := written(t, s)
	must(t, s.(io.Closer).Close())
	return b
}

func written(t fataler, s io.WriterTo) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.WriteTo(&b); err != nil {
		t.Fatalf("a snapshot cannot be written: %v", err)
	}
	return b.Bytes()
}

func showReply(b []byte) string {
	var r kv.Reply
	if err := kv.DecodeReply(b, &r); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%+v", r)
}
