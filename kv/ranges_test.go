package kv

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/btree"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// countingEngine is an engine that counts the records that it is asked to touch.
type countingEngine struct {
	pairs   *btree.BTreeG[[2]string]
	touched int
}

func newCountingEngine() *countingEngine {
	return &countingEngine{pairs: btree.NewG(treeDegree, func(a, b [2]string) bool { return a[0] < b[0] })}
}

func (e *countingEngine) Get(key []byte) ([]byte, error) {
	e.touched++
	if p, ok := e.pairs.Get([2]string{string(key)}); ok {
		return []byte(p[1]), nil
	}
	return nil, nil
}

func (e *countingEngine) Put(key, value []byte) error {
	e.touched++
	e.pairs.ReplaceOrInsert([2]string{string(key), string(value)})
	return nil
}

func (e *countingEngine) Delete(key []byte) error {
	e.touched++
	e.pairs.Delete([2]string{string(key)})
	return nil
}

func (e *countingEngine) Clear() error {
	e.pairs.Clear(false)
	return nil
}

func (e *countingEngine) View() (View, error) { return &countingEngine{pairs: e.pairs.Clone()}, nil }

func (e *countingEngine) Close() error { return nil }

func (e *countingEngine) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	e.pairs.AscendRange([2]string{string(from)}, [2]string{string(end)}, func(p [2]string) bool {
		e.touched++
		return visit([]byte(p[0]), []byte(p[1]))
	})
	return nil
}

func (e *countingEngine) Descend(from, end []byte, visit func(key, value []byte) bool) error {
	e.pairs.DescendLessOrEqual([2]string{string(end)}, func(p [2]string) bool {
		e.touched++
		return p[0] == string(end) || (p[0] >= string(from) && visit([]byte(p[0]), []byte(p[1])))
	})
	return nil
}

// droppingEngine also deletes ranges, for free.
type droppingEngine struct{ *countingEngine }

func (e droppingEngine) DeleteRange(from, end []byte) error {
	rest := countingEngine{pairs: e.pairs.Clone()}
	return rest.Ascend(from, end, func(key, _ []byte) bool {
		e.pairs.Delete([2]string{string(key)})
		return true
	})
}

// latest raises the store to the latest cluster version.
func (s *store) latest() *store {
	equal(s.t, "upgrade", s.bytes(s.UpgradeCommand(versionLatest, 77)).Status, StatusOK)
	return s
}

// fill puts n keys with a prefix, without the checks of do.
func (s *store) fill(prefix string, n, valueBytes int, ttl uint64) {
	c := Command{Op: OpPut, Value: make([]byte, valueBytes), TTL: ttl, Clock: 1}
	if s.version < versionBounded {
		c.Clock = 0
	}
	for i := range n {
		c.Key = fmt.Appendf(nil, "%s%06d", prefix, i)
		s.at++
		s.Apply(s.at, s.tick, AppendCommand(nil, &c), nil)
	}
}

func deletePrefix(prefix string) Command {
	return Command{Op: OpDeleteRange, Key: []byte(prefix), End: PrefixEnd([]byte(prefix))}
}

// However many keys are deleted or expire at once, no command or query touches more than a bounded number of records.
func TestWorkIsBounded(t *testing.T) {
	const keys = 12000
	e := droppingEngine{newCountingEngine()}
	s := (&store{Machine: NewOn(DefaultLimits(), e), t: t}).latest()
	s.Observe(NewChanges(1000 * changeOverheadBytes))
	cheap := func(what string, most int, c Command) *Reply {
		t.Helper()
		e.touched = 0
		s.at++
		r := decodeReply(t, s.Apply(s.at, s.tick, AppendCommand(nil, &c), nil))
		s.Usage()
		if e.touched > most || s.Err() != nil {
			t.Errorf("%s: touched %d records, want at most %d (%v)", what, e.touched, most, s.Err())
		}
		return r
	}
	const ends = 4 * leafRecords
	s.put("a", "stays")
	s.put("z", "stays")

	s.fill("k", keys, 1, 0)
	equal(t, "deleted", cheap("delete", ends, deletePrefix("k")).Count, keys)
	equal(t, "keys", len(cheap("scan", ends, Command{Op: OpScan}).Items), 2)
	s.fill("large", 20, ValueBytesMax, 0)
	equal(t, "large values", cheap("delete large values", 10, deletePrefix("large")).Count, 20)

	s.fill("k", keys, 1, 5)
	s.tick += 5
	cheap("a put after the deadline", 3, Command{Op: OpPut, Key: []byte("k5")})
	cheap("a put with a deadline", 10, Command{Op: OpPut, Key: []byte("k6"), TTL: 100})
	equal(t, "keys", len(cheap("scan over expired keys", ends, Command{Op: OpScan}).Items), 4)
	equal(t, "keys", len(cheap("scan back", ends, Command{Op: OpScan, Reverse: true}).Items), 4)
	cheap("pass time", 3*passSweeps*sweepKeys, Command{Op: OpPassTime})
	equal(t, "records", s.records.len(), keys+4-2-passSweeps*sweepKeys)
	equal(t, "deleted among expired keys", cheap("delete", ends, deletePrefix("k")).Count, 2)
	if _, command := s.Due(); command != nil || s.records.len() != 2 || s.records.leaves.Len() > 2 {
		t.Errorf("%d records and %d leaves are left", s.records.len(), s.records.leaves.Len())
	}

	s.fill("large", 20, ValueBytesMax, 5)
	s.tick += 5
	cheap("pass time over large values", 2*passBytes/ValueBytesMax, Command{Op: OpPassTime})
	equal(t, "digest", s.Digest(), s.DigestFull())
}

// Writers that keep adding keys with deadlines remove expired ones faster than that, without any OpPassTime.
func TestRemovalKeepsUp(t *testing.T) {
	s := newStore(t, DefaultLimits()).latest()
	for round := range 20 {
		s.tick++
		s.fill(fmt.Sprint(round, "/"), 100, 100, 1)
	}
	equal(t, "records", s.records.len(), 100)
}

// Leaves differ between replicas, and nothing may show it: not their size, nor an engine, nor a restore.
func TestLeavesDoNotShow(t *testing.T) {
	for version := testsize.Reduce[uint32](versionLatest, versionFirst); version <= versionLatest; version++ {
		random := rand.New(rand.NewPCG(uint64(version), 0))
		machines := []*Machine{New(DefaultLimits()), New(DefaultLimits()), NewOn(DefaultLimits(), newCountingEngine()),
			NewOn(DefaultLimits(), droppingEngine{newCountingEngine()})}
		heard := make([]listener, len(machines))
		for i, m := range machines {
			m.records.leafMax, m.dropMin, m.sweepMax = []int{1 << 20, 4, 5, 16}[i], 20, 1
			m.Observe(&heard[i])
			m.Apply(1, 0, m.UpgradeCommand(version, 1), nil)
		}
		key := func() []byte { return fmt.Appendf(nil, "%03d", random.IntN(400)) }
		var seen Event
		for index := uint64(2); index < 1500; index++ {
			c := Command{Op: OpTxn}
			if version >= versionBounded {
				c.Clock = index
			}
			switch n := random.IntN(40); {
			case n < 2:
				c.Op, c.Key, c.End = OpDeleteRange, key()[:random.IntN(4)], key()[:random.IntN(4)]
			case n < 4:
				c.Op = OpPassTime
			case n < 12:
				c.Op, c.Key, c.End, c.Reverse = OpScan, key(), key()[:random.IntN(4)], n%2 == 0
				c.Limit = uint32(random.IntN(30))
			}
			for range random.IntN(8) {
				w := TxnWrite{Op: []Op{OpPut, OpPut, OpPut, OpDelete, OpExpire, OpIncrement}[random.IntN(6)], Key: key(),
					Value: []byte("x1")[random.IntN(2):], TTL: []uint64{0, KeepTTL, 20 - index/5%20}[random.IntN(3)]}
				if w.TTL == KeepTTL && c.Clock != 0 {
					w.TTL = ExpiresAt(int64(index/50*50 + 50))
				} else if w.Op == OpExpire {
					w.TTL = 3
				}
				c.Writes = append(c.Writes, w)
			}
			command := AppendCommand(nil, &c)
			want := machines[0].Apply(index, index/5, command, nil)
			seen |= machines[0].Events()
			for i, m := range machines[1:] {
				got := m.Apply(index, index/5, command, nil)
				if !bytes.Equal(got, want) || m.Digest() != machines[0].Digest() || m.Len() != machines[0].Len() ||
					m.StateBytes() != machines[0].StateBytes() || m.Err() != nil {
					t.Fatalf("version %d, machine %d, %+v: %s, want %s (%v)", version, i+1, c, showReply(got),
						showReply(want), m.Err())
				}
			}
			if index%100 != 0 {
				continue
			}
			saved := stream(t, machines[0].Snapshot())
			for i, m := range machines {
				heard[i].check(t, m)
				equal(t, "snapshot", string(stream(t, m.Snapshot())), string(saved))
				equal(t, "size", m.StateBytes(), sizeOfRecords(m))
			}
			i := int(index / 100 % 4)
			if err := machines[i].Restore(bytes.NewReader(saved)); err != nil {
				t.Fatal(err)
			}
			heard[i].read(machines[i])
		}
		equal(t, "a range was dropped", seen&EventRangeDropped != 0, version >= versionBounded)
	}
}

func sizeOfRecords(m *Machine) (size uint64) {
	m.records.peek(nil, nil, func(r *record) bool {
		size += uint64(len(r.key) + len(r.value) + KeyOverheadBytes)
		return true
	})
	return size
}

// A dropped range conflicts with transactions that depend on a key in it, and with no others.
func TestDroppedRangeAndAbsentKeys(t *testing.T) {
	s := newStore(t, DefaultLimits()).latest()
	early := s.currentRevision()
	s.fill("k", dropRecords+1, 0, 0)
	late := s.currentRevision()
	equal(t, "version", s.do(deletePrefix("k")).Version, late+1)
	s = s.restored()
	equal(t, "created and deleted", s.do(ifAbsentSince("k000007", early)).Status, StatusConflict)
	equal(t, "outside the range", s.do(ifAbsentSince("l", early)).Status, StatusOK)
	equal(t, "absent after the last write", s.do(ifAbsentSince("k", late)).Status, StatusOK)
	s.dropMin = 0
	for range removedRangesMax {
		s.put("other", "")
		s.do(deletePrefix("other"))
	}
	equal(t, "ranges", len(s.removals.ranges), removedRangesMax)
	equal(t, "a forgotten range", s.restored().do(ifAbsentSince("k000007", early)).Status, StatusConflict)
}

// A range with more keys than the buffer holds ends the watches that overlap it, and no others. A smaller one is listed.
func TestDroppedRangeAndWatches(t *testing.T) {
	s := newStore(t, DefaultLimits()).latest()
	s.fill("many", 2000, 0, 0)
	s.fill("some", 600, 0, 0)
	changes := NewChanges(1000 * changeOverheadBytes)
	s.Observe(changes)
	from := s.at + 1
	reader := func(prefix string, from uint64) *ChangeReader {
		r := &ChangeReader{Within: KeyRange{[]byte(prefix), PrefixEnd([]byte(prefix))}, From: from}
		_, _, _ = changes.Next(r, 0)
		return r
	}
	inside, outside, idle := reader("many0001", from), reader("other", from), reader("idle", from)
	s.do(deletePrefix("many"))
	equal(t, "a waiting watcher wakes", changes.More(inside), true)
	s.put("other", "v")
	compacted := fmt.Sprint("oldest ", from+1)
	equal(t, "inside", rest(changes, inside), compacted)
	equal(t, "all keys", rest(changes, reader("", from)), compacted)
	equal(t, "outside", rest(changes, outside), fmt.Sprint(from+1, " other then ", from+2))
	equal(t, "afterwards", rest(changes, reader("many", from+1)), fmt.Sprint("then ", from+2))
	s.do(deletePrefix("some"))
	equal(t, "a smaller range", rest(changes, reader("some000599", from)), fmt.Sprint(from+2, " some000599 then ", from+3))

	for range gapsMax {
		changes.SkipRange(KeyRange{[]byte("x"), []byte("y")}, 2000, 0)
		s.at++
		changes.Applied(s.at)
	}
	equal(t, "gaps", len(changes.gaps), gapsMax)
	equal(t, "before a forgotten gap", rest(changes, idle), compacted)
}
