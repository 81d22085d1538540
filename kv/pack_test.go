package kv

import (
	"bytes"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// contentOf returns the keys and values of s, and fails unless they are in order and can be found.
func contentOf(t rapid.TB, s *records) map[string]string {
	all := map[string]string{}
	var keys []string
	s.peek(nil, nil, func(r *record) bool {
		all[string(r.key)], keys = string(r.value), append(keys, string(r.key))
		return true
	})
	if !slices.IsSorted(keys) || len(keys) != len(all) || len(keys) != s.len() {
		t.Fatalf("%d records, with the keys %q", s.len(), keys)
	}
	for _, key := range keys {
		if r := s.get([]byte(key)); r == nil || string(r.value) != all[key] {
			t.Fatalf("key %q is listed, but its record is %v", key, r)
		}
	}
	return all
}

func setRecord(s *records, key []byte, value string) {
	s.put(&record{key: key, value: []byte(value), version: 1}, footprintOf(s.get(key)))
	s.reclaim()
}

// Keys are in the order of their bytes, however much they have in common. Clones share chunks, and must not see each
// other's writes.
func TestRecordsAreAnOrderedMap(t *testing.T) {
	suffix := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 'a', 0xff}), 0, 3)
	prefix := rapid.SampledFrom([]string{"", "\x00\x00\x00\x00\x00", "aaaaaaaaaaaa", "aaaaaaaaaaaa\x00\x00\x00\x00\x00\x00\x00\x00"})
	size := rapid.SampledFrom([]int{0, 1, 30, 200, smallRecordBytes - 20, 3 * smallRecordBytes})
	rapid.Check(t, func(t *rapid.T) {
		first := newRecords()
		first.leafMax = rapid.SampledFrom([]int{2, 8, leafRecords}).Draw(t, "leafMax")
		stores, models := []*records{&first}, []map[string]string{{}}
		for step := range 100 {
			i := rapid.IntRange(0, len(stores)-1).Draw(t, "store")
			key := append([]byte(prefix.Draw(t, "prefix")), suffix.Draw(t, "suffix")...)
			switch op := rapid.IntRange(0, 19).Draw(t, "op"); {
			case op < 14:
				models[i][string(key)] = strings.Repeat(string(rune(step)), size.Draw(t, "size"))
				setRecord(stores[i], key, models[i][string(key)])
			case op < 19:
				delete(models[i], string(key))
				stores[i].remove(key)
			default:
				stores, models = append(stores, new(stores[i].clone())), append(models, maps.Clone(models[i]))
			}
		}
		for i, s := range stores {
			if !maps.Equal(contentOf(t, s), models[i]) {
				t.Fatalf("store %d differs from its model", i)
			}
		}
	})
}

// appendScatteredKey appends the i-th key of 18 bytes, in no order.
func appendScatteredKey(dst []byte, i int) []byte {
	return strconv.AppendUint(append(dst, "key:"...), 1e13+digest.Finish(digest.Word(1, uint64(i)))%9e13, 10)
}

func TestIndexWithManyBranches(t *testing.T) {
	s, model := newRecords(), map[string]string{}
	s.leafMax = 2
	for i := range 8 * branchLeaves {
		key := appendScatteredKey(nil, i)[i%2*4:] // two families of keys
		setRecord(&s, key, "v")
		model[string(key)] = "v"
	}
	if n := len(s.leaves.root.items); n < 4 {
		t.Fatalf("only %d branches", n)
	}
	before, all := s.clone(), maps.Clone(model)
	for _, r := range []KeyRange{{[]byte("key:2"), []byte("key:8")}, {nil, []byte("7")}, {[]byte("key:9"), nil}} {
		s.drop(r.Start, r.End)
		maps.DeleteFunc(model, func(key, _ string) bool { return r.has([]byte(key)) })
		if !maps.Equal(contentOf(t, &s), model) {
			t.Fatalf("wrong keys after dropping %q", r)
		}
		var down []string
		s.descend(nil, nil, moment{}, func(r *record) bool {
			down = append(down, string(r.key))
			return true
		})
		slices.Reverse(down)
		if !slices.Equal(down, slices.Sorted(maps.Keys(model))) {
			t.Fatalf("wrong keys in descending order after dropping %q", r)
		}
	}
	if !maps.Equal(contentOf(t, &before), all) {
		t.Error("the clone has changed")
	}
}

func TestMemoryPerKey(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	const keys = 20_000
	value := string(bytes.Repeat([]byte{'v'}, 100))
	s, empty := newRecords(), heap()
	for _, round := range []struct {
		what  string
		value string
		most  int
	}{{"filling", value, 175}, {"overwriting", value, 200}, {"shrinking the values", "", 80}} {
		for i := range keys {
			setRecord(&s, appendScatteredKey(nil, i), round.value)
		}
		if n := (heap() - empty) / s.len(); n > round.most {
			t.Errorf("after %s, a key takes %d bytes, want at most %d", round.what, n, round.most)
		} else {
			t.Logf("after %s: %d bytes", round.what, n)
		}
	}
}

// BenchmarkFill inserts keys in transactions of 16, as a Redis pipeline does. Run it with -benchtime Nx for 16 N keys.
func BenchmarkFill(b *testing.B) {
	m := New(DefaultLimits())
	m.Observe(NewChanges(32 << 20))
	c := Command{Op: OpTxn, Writes: make([]TxnWrite, 16)}
	value := make([]byte, 100)
	var command, reply []byte
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		for j := range c.Writes {
			c.Writes[j] = TxnWrite{Op: OpPut, Key: appendScatteredKey(c.Writes[j].Key[:0], 16*i+j), Value: value}
		}
		command = AppendCommand(command[:0], &c)
		reply = m.Apply(uint64(i+1), 1, command, reply[:0])
	}
}
