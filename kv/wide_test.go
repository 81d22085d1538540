package kv

import (
	"fmt"
	"slices"
	"testing"
)

func wideStore(t *testing.T) *store {
	s := upgradedStore(t)
	s.bytes(s.UpgradeCommand(versionWide, 78))
	return s
}

func numberedKeys(n int) (keys [][]byte) {
	for i := range n {
		keys = append(keys, fmt.Append(nil, "key", i))
	}
	return keys
}

func writesOf(op Op, keys [][]byte) (writes []TxnWrite) {
	for _, key := range keys {
		writes = append(writes, TxnWrite{Op: op, Key: key})
	}
	return writes
}

// Below version 4, the new commands are malformed, as they are for a build without them. The old limits stay.
func TestWideNeedsTheUpgrade(t *testing.T) {
	s := upgradedStore(t)
	s.bytes(s.UpgradeCommand(versionBounded, 78))
	many := writesOf(OpPut, numberedKeys(TxnWritesMax+1))
	commands := []Command{{Op: OpTxn, Wide: true, Writes: many}, {Op: OpTxn, Count: true}, {Op: OpTxn, Claim: 1, Clock: 5},
		{Op: OpPassTime, Claim: 1}}
	before := s.Digest()
	for _, c := range commands {
		equal(t, "at version 3", s.do(c).Status, StatusBadCommand)
		disguised := AppendCommand(nil, &c)
		disguised[0] = versionBounded
		equal(t, "marked as version 3", s.bytes(disguised).Status, StatusBadCommand)
	}
	equal(t, "digest", s.Digest(), before)
	equal(t, "a query", len(s.query(Command{Op: OpTxn, Wide: true, Reads: numberedKeys(2000)}).Items), 2000)
	s.bytes(s.UpgradeCommand(versionWide, 78))
	s = s.restored()
	for _, c := range commands {
		equal(t, "at version 4", s.do(c).Status, StatusOK)
	}
	equal(t, "without Wide", s.bytes(AppendCommand(nil, &Command{Op: OpTxn, Count: true, Writes: many})).Status, StatusTooLarge)
}

func TestWideTransactions(t *testing.T) {
	s := wideStore(t)
	keys := numberedKeys(WideTxnPartsMax + 1)
	tooMany := Command{Op: OpTxn, Wide: true, Writes: writesOf(OpPut, keys)}
	equal(t, "Check", tooMany.Check(), ErrTooLarge)
	equal(t, "one write too many", s.bytes(AppendCommand(nil, &tooMany)).Status, StatusTooLarge)
	equal(t, "puts", s.do(Command{Op: OpTxn, Wide: true, Writes: tooMany.Writes[1:]}).Version, 1)
	equal(t, "count", s.query(Command{Op: OpTxn, Wide: true, Count: true, Reads: keys[:1000]}).Count, 999)

	deletes := writesOf(OpDelete, slices.Concat(keys[:1000], keys[:1000]))
	r := s.do(Command{Op: OpTxn, Wide: true, Count: true, Writes: append(deletes, TxnWrite{Op: OpIncrement, Key: keys[1000]})})
	equal(t, "a failed write", r.Status, StatusNotNumber)
	equal(t, "its count", r.Count, 0)
	equal(t, "deletes", s.do(Command{Op: OpTxn, Wide: true, Count: true, Writes: deletes}).Count, 999)

	absent := Command{Op: OpTxn, Wide: true}
	for _, key := range keys[:1000] {
		absent.Conditions = append(absent.Conditions, Condition{Kind: ConditionAbsentSince, Key: key, Version: s.Revision()})
	}
	equal(t, "absent keys", s.do(absent).Status, StatusOK)
	s.do(Command{Op: OpTxn, Writes: slices.Concat(writesOf(OpPut, keys[900:901]), deletes[900:901])})
	equal(t, "one has come and gone", s.do(absent).Failed, 900)
	equal(t, "tombstones afterwards", s.restored().Digest(), s.Digest())
}

// Check accepts no wide transaction whose encoding is too large.
func TestWideCheckBoundsTheEncoding(t *testing.T) {
	key := make([]byte, 200)
	for _, add := range []func(*Command){
		func(c *Command) { c.Reads = append(c.Reads, key) },
		func(c *Command) { c.Writes = append(c.Writes, TxnWrite{Op: OpDelete, Key: key}) },
		func(c *Command) {
			c.Writes = append(c.Writes, TxnWrite{Op: OpPut, Key: key, Value: make([]byte, 1<<14), TTL: ExpiresAt(1)})
		},
		func(c *Command) {
			c.Conditions = append(c.Conditions, Condition{Kind: ConditionVersion, Key: key, Version: 1 << 63})
		},
	} {
		c := Command{Op: OpTxn, Wide: true, Session: 1 << 63, Serial: 1 << 63, Fingerprint: 1 << 63, Clock: 1 << 62,
			Quota: 1 << 63, Claim: 1 << 63}
		var accepted Command
		for ; c.Check() == nil; add(&c) {
			accepted = c
		}
		if size := len(AppendCommand(nil, &accepted)); size > CommandBytesMax || size < CommandBytesMax*9/10 {
			t.Errorf("the largest accepted command has %d bytes", size)
		}
	}
}

func TestClaims(t *testing.T) {
	s := wideStore(t)
	version := s.put("k", "v")
	commit := func(sender, version uint64) Status {
		return s.do(Command{Op: OpTxn, Claim: sender, Writes: []TxnWrite{{Op: OpPut, Key: []byte("k")}},
			Conditions: []Condition{{Kind: ConditionVersion, Key: []byte("k"), Version: version}}}).Status
	}
	waiting := func(key string) (senders string) {
		for sender := range uint64(4) {
			if s.query(Command{Op: OpTxn, Claim: sender, Reads: [][]byte{[]byte(key)}}).Status == StatusClaimed {
				senders += fmt.Sprint(sender)
			}
		}
		return senders
	}
	for _, sender := range []uint64{2, 1, 2} {
		equal(t, "a stale commit", commit(sender, 0), StatusConflict)
	}
	equal(t, "behind the first loser", waiting("k"), "13")
	equal(t, "starved after two conflicts", s.Starved() != nil, false)
	commit(2, 0)
	equal(t, "starved after three", s.Starved()([]byte("k")), true)
	equal(t, "another key is starved", s.Starved()([]byte("j")), false)
	equal(t, "another key", waiting("j"), "")
	equal(t, "digest", s.restored().Digest(), s.Digest())
	equal(t, "a commit out of turn", commit(3, version), StatusOK)
	commit(2, version+1)
	equal(t, "starved after a commit", s.Starved() != nil, false)
	equal(t, "behind the second loser", waiting("k"), "23")
	s.do(Command{Op: OpPassTime, Claim: 1})
	equal(t, "after it has left", waiting("k"), "")

	for sender := range uint64(claimsMax + 5) {
		commit(sender+10, 0)
	}
	equal(t, "claims", len(s.claims), claimsMax)
	s.tick += claimTicks
	s.do(Command{Op: OpPassTime})
	equal(t, "after they have expired", waiting("k"), "")
}

// The golden files pin the encodings of cluster version 4.
func TestGoldenVersion4(t *testing.T) {
	s := wideStore(t)
	c := Command{Op: OpTxn, Clock: 1_700_000_000_000, Wide: true, Count: true, Claim: 0xabcdef,
		Writes: slices.Concat(writesOf(OpPut, numberedKeys(130)), writesOf(OpDelete, numberedKeys(2)))}
	equal(t, "count", s.do(c).Count, 2)
	saved := stream(t, s.Snapshot())
	checkGolden(t, map[string][]byte{"snapshot-4-version-4": saved, "command-4": AppendCommand(nil, &c)})
	equal(t, "restored", string(stream(t, s.restored().Snapshot())), string(saved))
}
