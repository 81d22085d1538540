package bolt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func numbered(i int) []byte { return binary.BigEndian.AppendUint64([]byte("key"), uint64(i)) }

// fill creates a store of that many keys, and closes it.
func fill(t testing.TB, keys, valueBytes int) (name string) {
	name = filepath.Join(t.TempDir(), "keys")
	d, m := restart(t, name)
	d.engine.file.db.NoSync = true
	for i, value := 0, make([]byte, valueBytes); i < keys; i++ {
		put(t, m, numbered(i), value)
		check(t, m.Commit(m.Index(), 1))
	}
	check(t, errors.Join(m.Sync(), d.engine.file.db.Sync(), d.Close()))
	return name
}

func restart(t testing.TB, name string) (*Durable, *kv.Machine) {
	d, err := OpenDurable(name)
	check(t, err)
	m, err := kv.Resume(kv.DefaultLimits(), d)
	check(t, err)
	return d, m
}

// BenchmarkRestart measures the time from opening a store of 1 KB values until it has applied a write. Close saves
// nothing, so each start is like one after a kill. The sub-benchmark "write" measures random writes with their saves.
func BenchmarkRestart(b *testing.B) {
	for _, megabytes := range []int{60, 600} {
		b.Run(fmt.Sprint(megabytes, "MB"), func(b *testing.B) {
			keys, value := megabytes*1000, make([]byte, 1000)
			name := fill(b, keys, len(value))
			b.Run("start", func(b *testing.B) {
				for b.Loop() {
					d, m := restart(b, name)
					put(b, m, numbered(rand.IntN(keys)), value)
					check(b, m.Commit(m.Index(), 1))
					b.StopTimer()
					check(b, d.Close())
					b.StartTimer()
				}
			})
			b.Run("write", func(b *testing.B) {
				d, m := restart(b, name)
				for cursor, err := m.Scrub(nil); cursor != nil; cursor, err = m.Scrub(cursor) {
					check(b, err)
				}
				for b.Loop() {
					for range 10_000 {
						put(b, m, numbered(rand.IntN(keys)), value)
						check(b, m.Commit(m.Index(), 1))
					}
				}
				stats := d.engine.file.db.Stats()
				b.ReportMetric(float64(stats.TxStats.GetPageAlloc())/float64(b.N*10_000), "file-B/write")
				check(b, d.Close())
			})
		})
	}
}

// openUnverified opens a file of any size as if it were large, and does not begin the verification.
func openUnverified(name string) (*Durable, error) {
	f, err := reopen(name, 0)
	if err != nil {
		return nil, err
	}
	return newDurable(name, f), nil
}

// readAll returns what scans in both directions and lookups find, and the first error.
func readAll(d *Durable, keys [][]byte) (found []string, err error) {
	note := func(key, value []byte) bool {
		found = append(found, fmt.Sprint(key[:min(len(key), 4)], len(key), len(value)))
		return true
	}
	for i := 0; i < len(keys) && err == nil; i++ {
		var value []byte
		key := append([]byte{'k'}, keys[i]...)
		if value, err = d.Get(key); err == nil && note(key, value) {
			err = d.Descend(key, append(slices.Clip(key), 0), note)
		}
	}
	if err == nil {
		err = errors.Join(d.Ascend(nil, []byte("l"), note), d.Descend(nil, []byte("l"), note))
	}
	return found, err
}

// Each read must be right or fail, although the rest of the file has not been looked at.
func TestReadsOfAnUnverifiedFile(t *testing.T) {
	testsize.Slow(t)
	s, name := newSpecimen(t, 48), filepath.Join(t.TempDir(), "keys")
	check(t, os.WriteFile(name, s.data, 0o600))
	d := openDurable(t, name)
	want, err := readAll(d, s.keys)
	check(t, errors.Join(err, d.Close()))
	late := 0
	try := func(what string, data []byte) (err error) {
		check(t, os.WriteFile(name, data, 0o600))
		d, err := openUnverified(name)
		if err != nil {
			return err
		}
		defer d.Close()
		got, readErr := readAll(d, s.keys)
		d.engine.verifyInBackground(d.engine.file.unverified)
		if d.engine.damage == nil && what != "nothing" {
			return readErr // the structure is valid, and the store's checksums cover the rest
		}
		if len(got) > len(want) || !slices.Equal(got, want[:len(got)]) || (readErr == nil && len(got) != len(want)) {
			t.Fatalf("%s: %d reads differ from the %d of the intact file; error: %v", what, len(got), len(want), readErr)
		}
		if d.engine.damage == nil {
			return readErr
		}
		late++
		err = d.Save(nil)
		if left, _ := os.ReadFile(name); err == nil || !bytes.Equal(left, data) {
			t.Fatalf("%s: the damaged file has been written; error: %v", what, err)
		}
		return err
	}
	check(t, try("nothing", s.data))
	draw, pages := rand.New(rand.NewPCG(1, 2)), len(s.data)/s.pageSize
	damage := func(what string, data []byte) {
		if err := try(what, data); err != nil && !errors.Is(err, kv.ErrDamaged) {
			t.Fatalf("%s: %v", what, err)
		}
	}
	for _, at := range s.structure {
		if mask := byte(1) << draw.IntN(8); testsize.Full() || draw.IntN(3) == 0 {
			damage(fmt.Sprintf("byte %d xor %#x", at, mask), s.with(at, s.data[at]^mask))
		}
	}
	for _, at := range s.pointers {
		for _, id := range []int{at / s.pageSize, draw.IntN(pages), draw.IntN(pages)} {
			damage(fmt.Sprintf("page ID %d at %d", id, at), s.with(at, native.AppendUint64(nil, uint64(id))...))
		}
	}
	if late == 0 {
		t.Error("no damage was found after the file had been opened")
	}
}

// counting counts the keys that are read.
type counting struct {
	*Durable
	read int
}

func (c *counting) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	return c.Durable.Ascend(from, end, func(key, value []byte) bool {
		c.read++
		return visit(key, value)
	})
}

// A record that has returned to an earlier version has a valid checksum, and the saved totals still match the digest.
func TestSmallStoreWithAStaleRecordDoesNotResume(t *testing.T) {
	name := fill(t, 10, 10)
	d, m := restart(t, name)
	engineKey := append([]byte{'k'}, numbered(3)...)
	stale, err := d.Get(engineKey)
	check(t, err)
	stale = bytes.Clone(stale)
	put(t, m, numbered(3), []byte("new"))
	check(t, errors.Join(m.Commit(m.Index(), 1), m.Sync(), d.Put(engineKey, stale), d.Save(d.Saved()), d.Close()))

	if _, err := kv.Resume(kv.DefaultLimits(), openDurable(t, name)); !errors.Is(err, kv.ErrDamaged) {
		t.Errorf("Resume returns %v, want ErrDamaged", err)
	}
}

func TestLargeStoreResumesWithoutReadingItsKeys(t *testing.T) {
	testsize.Slow(t)
	const keys = 5000
	name, r := fill(t, keys, 5000), rand.New(rand.NewPCG(3, 4))
	resumed := func(readsMin, readsMax int) (*counting, *kv.Machine) {
		t.Helper()
		d := &counting{Durable: openDurable(t, name)}
		m, err := kv.Resume(kv.DefaultLimits(), d)
		check(t, err)
		if d.engine.verified == nil || d.read < readsMin || d.read > readsMax {
			t.Fatalf("Resume has read %d keys, want %d to %d", d.read, readsMin, readsMax)
		}
		return d, m
	}
	d, m := resumed(1, keys/40)
	for range 5 { // Leaves split, merge and disappear, also unverified ones. A few get deadlines.
		for i := range 200 {
			at := r.IntN(keys)
			c := kv.Command{Op: kv.OpPut, Key: append(numbered(at/500*500), byte(i), byte(at)), Value: []byte("v")}
			switch {
			case i == 0:
				c.TTL = 1000
			case i == 1:
				c = kv.Command{Op: kv.OpDeleteRange, Key: numbered(at), End: numbered(at + 150)}
			case i%4 == 0:
				c = kv.Command{Op: kv.OpDelete, Key: numbered(at)}
			}
			m.Apply(m.Index()+1, 0, kv.AppendCommand(nil, &c), nil)
		}
		check(t, errors.Join(m.Commit(m.Index(), 1), m.Sync(), d.Close()))
		before := m.Usage()
		if d, m = resumed(1, keys/5); m.Usage() != before {
			t.Fatalf("the store resumes with %+v, want %+v", m.Usage(), before)
		}
	}

	// An earlier build changes keys, but not the totals of their leaves.
	totals := map[string][]byte{}
	check(t, d.Ascend([]byte("l"), []byte("m"), func(key, value []byte) bool {
		totals[string(key)] = bytes.Clone(value)
		return true
	}))
	last := append([]byte{'k'}, numbered(2*keys)...)
	put(t, m, last[1:], []byte("old"))
	check(t, errors.Join(m.Commit(m.Index(), 1), m.Sync()))
	for key, value := range totals {
		check(t, d.Put([]byte(key), value))
	}
	check(t, errors.Join(d.Save(d.Saved()), d.Close()))
	d, m = resumed(keys/2, 2*keys)

	// A record returns to an earlier version, whose checksum is right.
	stale, err := d.Get(last)
	put(t, m, last[1:], []byte("new"))
	check(t, errors.Join(err, m.Commit(m.Index(), 1), m.Sync(), d.Put(last, stale), d.Save(d.Saved()), d.Close()))
	_, m = resumed(1, keys/5)
	m.Query(kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: last[1:]}), nil)
	if !errors.Is(m.Err(), kv.ErrDamaged) {
		t.Errorf("after a read of a stale record, the error is %v", m.Err())
	}
}

func TestGoldenLeafTotals(t *testing.T) {
	d := openDurable(t, fill(t, 2, 3))
	got, err := d.Get([]byte("l"))
	if want := "55e7d8fce47a9aa5704eb9a1b85bb196029c0200"; err != nil || fmt.Sprintf("%x", got) != want {
		t.Errorf("the totals are %x, want %s; error: %v", got, want, err)
	}
}
