package kv

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"testing"
)

var updateGolden = flag.Bool("update-golden", false, "rewrite the golden files in testdata")

func upgradedStore(t *testing.T) *store {
	s := newStore(t, DefaultLimits())
	equal(t, "upgrade", s.bytes(s.UpgradeCommand(2, 77)).Status, StatusOK)
	return s
}

func (s *store) currentRevision() uint64 { return s.query(Command{Op: OpTxn, Revision: true}).Version }

func ifAbsentSince(key string, revision uint64) Command {
	return Command{Op: OpTxn, Conditions: []Condition{{Kind: ConditionAbsentSince, Key: []byte(key), Version: revision}}}
}

// Before the upgrade entry, a machine treats new commands exactly as a build without them does.
func TestNewCommandsNeedTheUpgrade(t *testing.T) {
	s := newStore(t, DefaultLimits())
	once := increment(s.register(), 1)
	once.Fingerprint = 5
	commands := []Command{once, ifAbsentSince("k", 0), {Op: OpTxn, Revision: true}}
	before := s.Digest()
	s.tick += 100
	for _, c := range commands {
		equal(t, "at version 1", s.do(c).Status, StatusBadCommand)
	}
	equal(t, "unsupported upgrade", s.bytes(s.UpgradeCommand(versionLatest+1, 1)).Status, StatusBadCommand)
	equal(t, "digest", s.Digest(), before)
	equal(t, "a client's upgrade", DecodeCommand(s.UpgradeCommand(2, 1), new(Command)), ErrBadCommand)

	s.bytes(s.UpgradeCommand(2, 77))
	s.bytes(s.UpgradeCommand(2, 78))
	s = s.restored()
	version, _ := s.Versions()
	history, _ := s.History()
	equal(t, "version", version, 2)
	equal(t, "history of the first upgrade", history, 77)
	for _, c := range commands {
		equal(t, "at version 2", s.do(c).Status, StatusOK)
	}
}

// Replicas know different removals at version 1, depending on their snapshots. The upgrade must not let that show.
func TestUpgradeMakesRemovalsDeterministic(t *testing.T) {
	a := newStore(t, DefaultLimits())
	a.put("k", "v")
	a.do(Command{Op: OpDelete, Key: []byte("k")})
	b := a.restored()
	for _, s := range []*store{a, b} {
		s.bytes(s.UpgradeCommand(2, 77))
	}
	equal(t, "digest", a.Digest(), b.Digest())
	equal(t, "reply", a.do(ifAbsentSince("other", 0)).Status, b.do(ifAbsentSince("other", 0)).Status)
}

func TestSerialReused(t *testing.T) {
	s := upgradedStore(t)
	first := increment(s.register(), 1)
	first.Fingerprint = 5
	other := Command{Op: OpPut, Session: first.Session, Serial: 1, Fingerprint: 6, Key: []byte("k")}
	equal(t, "first", s.do(first).Number, 1)
	s = s.restored()
	equal(t, "other command", s.do(other).Status, StatusSerialReused)
	equal(t, "its key", s.get("k"), "")
	equal(t, "retry", s.do(first).Number, 1)
	first.Fingerprint = 0
	equal(t, "retry through a replica that has not seen the upgrade", s.do(first).Number, 1)
}

func TestAbsentSince(t *testing.T) {
	key := []byte("k")
	put, del := TxnWrite{Op: OpPut, Key: key, Value: []byte("x")}, TxnWrite{Op: OpDelete, Key: key}
	for name, c := range map[string]struct {
		meanwhile []Command
		want      Status
	}{
		"nothing":         {nil, StatusOK},
		"other keys":      {[]Command{{Op: OpPut, Key: []byte("j")}, {Op: OpDelete, Key: []byte("j")}}, StatusOK},
		"created":         {[]Command{{Op: OpPut, Key: key}}, StatusConflict},
		"deleted":         {[]Command{{Op: OpPut, Key: key}, {Op: OpDelete, Key: key}}, StatusConflict},
		"range deleted":   {[]Command{{Op: OpPut, Key: key}, {Op: OpDeleteRange}}, StatusConflict},
		"expired":         {[]Command{{Op: OpPut, Key: key, TTL: 1}, {Op: OpPassTime}}, StatusConflict},
		"one transaction": {[]Command{{Op: OpTxn, Writes: []TxnWrite{put, del}}}, StatusConflict},
		"undone": {[]Command{{Op: OpTxn, Writes: []TxnWrite{put, del, put, {Op: OpIncrement, Key: key}}}},
			StatusOK},
	} {
		for _, sweep := range []int{0, sweepKeys} {
			s := upgradedStore(t)
			s.sweepMax = sweep
			s.do(Command{Op: OpPut, Key: key, TTL: 1}) // an earlier incarnation of the key is not a conflict
			s.tick++
			s.do(Command{Op: OpPassTime})
			since := s.currentRevision()
			for _, command := range c.meanwhile {
				s.tick++
				s.do(command)
			}
			equal(t, name, s.do(ifAbsentSince("k", since)).Status, c.want)
			equal(t, name+", after a snapshot", s.restored().do(ifAbsentSince("k", since)).Status, c.want)
		}
	}
}

func TestRemovalsAreBounded(t *testing.T) {
	s := upgradedStore(t)
	s.put("k", "v")
	s.do(Command{Op: OpDelete, Key: []byte("k")})
	for i := range 2 * removalsMax {
		s.at++
		s.Apply(s.at, 0, AppendCommand(nil, &Command{Op: OpPut, Key: fmt.Append(nil, i)}), nil)
	}
	late := s.currentRevision()
	s.do(Command{Op: OpDeleteRange})
	if n := len(s.removals.list); n > removalsMax {
		t.Errorf("%d tombstones", n)
	}
	equal(t, "a forgotten removal", s.restored().do(ifAbsentSince("k", 0)).Status, StatusConflict)
	equal(t, "removals of older keys", s.do(ifAbsentSince("k", late)).Status, StatusOK)
}

func TestFork(t *testing.T) {
	for _, s := range []*store{newStore(t, DefaultLimits()), upgradedStore(t)} {
		session := s.register()
		s.put("k", "v")
		s.at = 1000
		s.Fork(s.at, 0)
		s = s.restored()
		if history, epoch := s.History(); history != 0 { // version 1 has neither
			equal(t, "epoch", epoch, 1000)
		}
		equal(t, "key", s.get("k"), "v@1")
		equal(t, "old session", s.do(increment(session, 1)).Status, StatusSessionUnknown)
		equal(t, "next version", s.put("k", "w"), 1001)
		equal(t, "old absence", s.query(ifAbsentSince("j", 5)).Status, StatusConflict)
	}
}

// The golden files pin the encodings of cluster version 2.
func TestGoldenVersion2(t *testing.T) {
	s := upgradedStore(t)
	c := ifAbsentSince("absent", 0)
	c.Session, c.Serial, c.Fingerprint, c.Revision = s.register(), 1, 0xabcdef, true
	c.Writes = []TxnWrite{{Op: OpPut, Key: []byte("a"), Value: []byte("1"), TTL: 9}, {Op: OpPut, Key: []byte("b")}}
	s.do(c)
	s.do(Command{Op: OpDelete, Key: []byte("b")})
	checkGolden(t, map[string][]byte{
		"snapshot-3": stream(t, s.Snapshot()), "command-2": AppendCommand(nil, &c), "upgrade-2": s.UpgradeCommand(2, 77),
	})
}

// The golden files pin the encodings of cluster version 3, and what dropping a range and removing expired keys leave.
func TestGoldenVersion3(t *testing.T) {
	s := upgradedStore(t)
	c := Command{Op: OpTxn, Session: s.register(), Serial: 1, Fingerprint: 0xabcdef, Clock: 1_700_000_000_000, Quota: 1 << 30,
		Writes: []TxnWrite{{Op: OpPut, Key: []byte("a"), TTL: ExpiresAt(4_000_000_000_000)}, {Op: OpPut, Key: []byte("b"), TTL: 9}}}
	equal(t, "at version 2", s.do(c).Status, StatusBadCommand)
	s.bytes(s.UpgradeCommand(3, 78))
	equal(t, "at version 3", s.do(c).Status, StatusOK)
	s.fill("dropped", 513, 0, 0)
	s.do(deletePrefix("dropped"))
	s.fill("expired", 5, 0, 1)
	s.tick++
	s.putFor("c", "removes two of them", 9)
	saved := stream(t, s.Snapshot())
	checkGolden(t, map[string][]byte{"snapshot-4": saved, "command-3": AppendCommand(nil, &c)})
	equal(t, "restored", string(stream(t, s.restored().Snapshot())), string(saved))
}

func checkGolden(t *testing.T, files map[string][]byte) {
	t.Helper()
	for name, got := range files {
		if *updateGolden {
			if err := os.WriteFile("testdata/"+name, got, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile("testdata/" + name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is now %x, was %x (%v)", name, got, want, err)
		}
	}
}
