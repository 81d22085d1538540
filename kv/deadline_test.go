package kv

import (
	"encoding/hex"
	"fmt"
	"testing"
)

func (s *store) putFor(key, value string, ttl uint64) uint64 {
	s.t.Helper()
	return s.do(Command{Op: OpPut, Key: []byte(key), Value: []byte(value), TTL: ttl}).Version
}

// passTo brings the log time there by an entry without another purpose.
func (s *store) passTo(tick uint64) {
	s.t.Helper()
	s.tick = tick
	equal(s.t, "status of pass-time", s.do(Command{Op: OpPassTime}).Status, StatusOK)
}

func TestKeyExpiresAtItsDeadline(t *testing.T) {
	s := newStore(t, DefaultLimits())
	s.passTo(10)
	s.putFor("k", "v", 5)
	equal(t, "deadline", s.query(Command{Op: OpGet, Key: []byte("k")}).Deadline, 15)
	s.passTo(14)
	equal(t, "one tick before", s.get("k"), "v@1")
	// The command that brings the time already finds no key.
	s.tick = 15
	equal(t, "put-if-absent at the deadline", s.do(Command{Op: OpPutIfAbsent, Key: []byte("k")}).Version, 2)
	equal(t, "deadline of the new key", s.query(Command{Op: OpGet, Key: []byte("k")}).Deadline, 0)
}

func TestWritesAndDeadlines(t *testing.T) {
	key := []byte("k")
	for name, c := range map[string]struct {
		command  Command
		deadline uint64
	}{
		"put":                   {Command{Op: OpPut}, 0},
		"put with another":      {Command{Op: OpPut, TTL: 7}, 17},
		"put that keeps it":     {Command{Op: OpPut, TTL: KeepTTL}, 50},
		"compare-and-set":       {Command{Op: OpCompareAndSet, Version: 1}, 0},
		"append":                {Command{Op: OpAppend, Value: []byte("5")}, 50},
		"increment":             {Command{Op: OpIncrement, Delta: 1}, 50},
		"expire":                {Command{Op: OpExpire, TTL: 3}, 13},
		"expire never":          {Command{Op: OpExpire}, 0},
		"expire if none":        {Command{Op: OpExpire, TTL: 3, When: ExpireIfNone}, 50},
		"expire if any":         {Command{Op: OpExpire, TTL: 3, When: ExpireIfAny}, 13},
		"expire if later":       {Command{Op: OpExpire, TTL: 39, When: ExpireIfLater}, 50},
		"expire never if later": {Command{Op: OpExpire, When: ExpireIfLater}, 0},
		"expire if sooner":      {Command{Op: OpExpire, TTL: 39, When: ExpireIfSooner}, 49},
		"expire not if sooner":  {Command{Op: OpExpire, When: ExpireIfSooner}, 50},
	} {
		s := newStore(t, DefaultLimits())
		s.putFor("k", "1", 50)
		s.tick = 10
		c.command.Key = key
		r := s.do(c.command)
		equal(t, name, s.query(Command{Op: OpGet, Key: key}).Deadline, c.deadline)
		if changed := r.Status == StatusOK; changed != (s.Revision() == 2) || (!changed && (r.Version != 1 || r.Deadline != 50 || len(r.Value) > 0)) {
			t.Errorf("%s: %+v at revision %d", name, r, s.Revision())
		}
	}
	s := newStore(t, DefaultLimits())
	equal(t, "expire of no key", s.do(Command{Op: OpExpire, Key: key, TTL: 3}).Status, StatusNotFound)
	equal(t, "the longest", s.putFor("k", "", TTLTicksMax), 1)
	equal(t, "its deadline", s.query(Command{Op: OpGet, Key: key}).Deadline, TTLTicksMax)
}

// Far more keys expire at once than one command removes. Those that are not removed yet are invisible.
func TestKeysThatExpireTogether(t *testing.T) {
	const keys = 5*sweepKeys + 3
	s := newStore(t, DefaultLimits())
	for i := range keys {
		s.putFor(fmt.Sprintf("k%03d", i), "v", 10)
	}
	s.put("k1", "stays")
	s.put("z", "stays")
	revision := s.Revision()
	s.passTo(s.tick + 10)
	equal(t, "records after one entry", s.records.len(), keys+2-sweepKeys)
	equal(t, "Len", s.Len(), 2)
	equal(t, "revision", s.Revision(), revision)
	equal(t, "scan", s.keys(Command{Op: OpScan, Limit: 2}), "k1 z")
	equal(t, "scan that ends before its range", s.keys(Command{Op: OpScan, Limit: 1}), "k1 ...")
	equal(t, "scan back", s.keys(Command{Op: OpScanPrefix, Key: []byte("k"), Reverse: true, Limit: 1}), "k1")
	last := []byte(fmt.Sprintf("k%03d", keys-1))
	equal(t, "get", s.get(string(last)), "")
	equal(t, "delete", s.do(Command{Op: OpDelete, Key: last}).Status, StatusNotFound)
	r := s.do(Command{Op: OpDeleteRange, Key: []byte("k1"), End: []byte("k3")})
	equal(t, "keys deleted", r.Count, 1)
	r = s.do(Command{Op: OpDeleteRange, Key: []byte("k")})
	equal(t, "keys deleted, of those below z", r.Count, 1)
	equal(t, "version of a range without keys", s.do(Command{Op: OpDeleteRange}).Version, 0)
	if due, command := s.Due(); command == nil || due > s.tick {
		t.Errorf("the next is due at %d, at log time %d", due, s.tick)
	}
	for range keys / sweepKeys {
		s.passTo(s.tick)
	}
	equal(t, "records at the end", s.records.len(), 0)
	if due, command := s.Due(); command != nil {
		t.Errorf("something is due at %d in an empty store", due)
	}
}

// A transaction that fails leaves deadlines as they were, also those of keys that have expired and are still there.
func TestFailedTransactionLeavesDeadlines(t *testing.T) {
	s := newStore(t, DefaultLimits())
	s.sweepMax = 0
	s.putFor("expired", "1", 5)
	s.putFor("short", "1", 50)
	s.put("text", "text")
	s.passTo(10)
	before := stream(t, s.Snapshot())
	key := func(k string) []byte { return []byte(k) }
	r := s.do(Command{Op: OpTxn, Writes: []TxnWrite{
		{Op: OpPut, Key: key("expired"), Value: key("2"), TTL: 7},
		{Op: OpExpire, Key: key("expired"), TTL: 8},
		{Op: OpDelete, Key: key("expired")},
		{Op: OpExpire, Key: key("short")},
		{Op: OpExpire, Key: key("none"), TTL: 3},
		{Op: OpPut, Key: key("text"), Value: key("1"), TTL: 3},
		{Op: OpPut, Key: key("new"), TTL: 3},
		{Op: OpIncrement, Key: key("new"), Delta: 1},
	}})
	equal(t, "status", r.Status, StatusNotNumber)
	after := stream(t, s.Snapshot())
	at := len(snapshotMagic) + 4 + 4 + 3*8 // of the index, which has grown
	copy(after[at:at+8], before[at:at+8])
	if n := len(after) - 4; string(before[:n]) != string(after[:n]) {
		t.Errorf("the state has changed")
	}
	equal(t, "next to expire", func() uint64 { due, _ := s.Due(); return due }(), 5)
	s.sweepMax = sweepKeys
	s.passTo(50)
	equal(t, "keys", s.keys(Command{Op: OpScan}), "text")
	equal(t, "deadlines", s.records.total.deadlines, 0)
}

// Stores without deadlines have the snapshots that they always had.
func TestSnapshotFormats(t *testing.T) {
	s := newStore(t, Limits{SessionsMax: 1, SessionTicks: 2})
	s.put("k", "v")
	const plain = "53574b56534e4150" + "01000000" + "4d000080" +
		"0100000000000000" + "0000000000000000" + "0200000000000000" +
		"0100000000000000" + "0000000000000000" + "0100000000000000" +
		"0000000000000000" + "0100000000000000"
	got := hex.EncodeToString(stream(t, s.Snapshot()))
	if got[:len(plain)] != plain || got[len(plain)+16:len(got)-8] != "016b010176" {
		t.Errorf("a store without deadlines is written as %s", got)
	}
	equal(t, "digest before there were deadlines", fmt.Sprintf("%#x", s.Digest()), "0x97115549caf4cc1c")
	s.putFor("k", "v", 300)
	got = hex.EncodeToString(stream(t, s.Snapshot()))
	equal(t, "format", got[16:24], "02000000")
	equal(t, "key", got[len(plain)+16:len(got)-8], "016b020176ac02")
}

func BenchmarkManyKeysExpireAtOnce(b *testing.B) {
	m, index := New(DefaultLimits()), uint64(0)
	apply := func(time uint64, c Command) {
		index++
		m.Apply(index, time, AppendCommand(nil, &c), nil)
	}
	b.ReportAllocs()
	for i := range b.N {
		apply(0, Command{Op: OpPut, Key: fmt.Appendf(nil, "%d", i), Value: []byte("v"), TTL: 1})
	}
	b.ResetTimer()
	for range b.N {
		apply(1, Command{Op: OpPassTime})
	}
}

func (s *store) putUntil(key string, at int64, clock uint64) {
	s.t.Helper()
	s.do(Command{Op: OpPut, Key: []byte(key), Value: []byte("1"), TTL: ExpiresAt(at), Clock: clock})
}

func TestAbsoluteDeadline(t *testing.T) {
	s := newStore(t, DefaultLimits()).latest()
	key := []byte("k")
	s.putUntil("k", 5000, 1000)
	s.putUntil("last", 1<<63-1, 1000)
	s.passTo(1 << 40)
	s = s.restored()
	equal(t, "deadline", s.query(Command{Op: OpGet, Key: key, Clock: 4999}).Deadline, ExpiresAt(5000))
	for _, c := range []Command{{Op: OpGet, Key: key}, {Op: OpScan}, {Op: OpTxn, Reads: [][]byte{key}},
		{Op: OpTxn, Conditions: []Condition{{Kind: ConditionExists, Key: key}}}} {
		c.Clock = 5000
		equal(t, c.Op.String()+" at the deadline", s.query(c).Status, StatusClockBehind)
	}
	equal(t, "another key", s.query(Command{Op: OpGet, Key: []byte("last"), Clock: 5000}).Status, StatusOK)
	if _, command := s.Due(); command != nil {
		t.Error("something is due in log time")
	}
	equal(t, "before", s.do(Command{Op: OpGet, Key: key, Clock: 4999}).Status, StatusOK)
	equal(t, "at the deadline", s.do(Command{Op: OpGet, Key: key, Clock: 5000}).Status, StatusNotFound)
	equal(t, "by a slower clock", s.do(Command{Op: OpGet, Key: key, Clock: 4000}).Status, StatusNotFound)
	due, command := s.Due()
	equal(t, "due", due, s.tick)
	s.bytes(command)
	equal(t, "records", s.records.len(), 1)

	c := Command{Op: OpPut, TTL: ExpiresAt(5000)}
	equal(t, "without a clock", c.Check(), ErrTooLarge)
	equal(t, "without a clock", s.bytes(AppendCommand(nil, &c)).Status, StatusTooLarge)
}

// One sender with a wrong clock expires the keys of its day, but not those that are written after it was corrected.
func TestClockRecovers(t *testing.T) {
	const now, future = 1_000_000, 9_000_000
	s := newStore(t, DefaultLimits()).latest()
	s.putUntil("old", now+5, now)
	s.do(Command{Op: OpTxn, Clock: future})
	s.do(Command{Op: OpTxn, Clock: now})
	equal(t, "an expired key after the clock is corrected", s.get("old"), "")
	s.passTo(0)
	s.putUntil("new", now+5, now)
	equal(t, "keys", s.keys(Command{Op: OpScan}), "new")
}
