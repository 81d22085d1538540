package bolt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/kvtest"
)

func openDurable(t *testing.T, file string) *Durable {
	t.Helper()
	d, err := OpenDurable(file)
	check(t, err)
	t.Cleanup(func() { check(t, d.Close()) })
	return d
}

// crash returns an engine on a copy of the files, as they are between two transactions.
func crash(t *testing.T, d *Durable) *Durable {
	t.Helper()
	file := filepath.Join(testsize.TempDir(t), "keys")
	d.engine.mu.Lock()
	for _, suffix := range []string{CompactSuffix, ""} { // the order in which a rename loses neither
		if data, err := os.ReadFile(d.engine.name + suffix); err == nil {
			check(t, os.WriteFile(file+suffix, data, 0o600))
		}
	}
	d.engine.mu.Unlock()
	return openDurable(t, file)
}

// savingOften puts most of the keys in the file, and leaves some in memory.
type savingOften struct {
	*Durable
	puts int
}

func (s *savingOften) Put(key, value []byte) error {
	s.puts++
	if s.puts%61 == 0 {
		if err := s.Save(nil); err != nil {
			return err
		}
	}
	return s.Durable.Put(key, value)
}

func TestDurableEngine(t *testing.T) {
	kvtest.TestEngine(t, func(t *testing.T) kv.Engine {
		d := openDurable(t, filepath.Join(testsize.TempDir(t), "keys"))
		d.engine.file.db.NoSync = true
		return &savingOften{Durable: d}
	})
}

func contentOf(t *testing.T, e kv.Ranger) map[string]string {
	content := map[string]string{}
	check(t, e.Ascend([]byte{0}, lastKey, func(key, value []byte) bool {
		content[string(key)] = string(value)
		return true
	}))
	return content
}

// Views, deleted ranges and the steps of collections and compactions all commit between two saves.
func TestCrashLeavesTheLastSave(t *testing.T) {
	testsize.Slow(t)
	random := rand.New(rand.NewPCG(1, 2))
	key := func() []byte { return fmt.Appendf(nil, "%02d", random.IntN(60)) }
	d := openDurable(t, filepath.Join(testsize.TempDir(t), "keys"))
	now, saved, header := map[string]string{}, map[string]string{}, ""
	for step := range testsize.Pick(600, 6000) {
		switch n := random.IntN(100); {
		case n < 55:
			k, v := key(), fmt.Sprint(step)
			now[string(k)] = v
			check(t, d.Put(k, []byte(v)))
		case n < 65:
			k := key()
			delete(now, string(k))
			check(t, d.Delete(k))
		case n < 71:
			from := key()
			end := []byte{from[0] + 1}
			maps.DeleteFunc(now, func(k, _ string) bool { return string(from) <= k && k < string(end) })
			check(t, d.DeleteRange(from, end))
		case n < 72:
			clear(now)
			check(t, d.Clear())
		case n < 76:
			_, err := d.View() // it stays open, so the file keeps old values
			check(t, err)
		case n < 80:
			d.engine.mu.Lock()
			d.engine.file.cleared = true // which makes it compact
			d.engine.maybeReclaim()
			d.engine.mu.Unlock()
		case n < 95:
			saved, header = maps.Clone(now), fmt.Sprint(step)
			check(t, d.Save([]byte(header)))
		default:
			old := d
			d, now = crash(t, old), maps.Clone(saved)
			check(t, old.Close())
		}
		var descending []string
		check(t, d.Descend([]byte{0}, lastKey, func(key, _ []byte) bool {
			descending = append(descending, string(key))
			return true
		}))
		slices.Reverse(descending)
		if got := contentOf(t, d); !maps.Equal(got, now) || string(d.Saved()) != header ||
			!slices.Equal(descending, slices.Sorted(maps.Keys(now))) {
			t.Fatalf("step %d: header %q with %v (backwards: %v), want %q with %v", step, d.Saved(), got, descending, header, now)
		}
	}
}

// A crash may come at any point of a compaction. The steps are taken by hand.
func TestCrashDuringACompaction(t *testing.T) {
	d := openDurable(t, filepath.Join(testsize.TempDir(t), "keys"))
	e := d.engine
	e.reclaim.running = true
	save := func(value string) {
		check(t, d.Put([]byte("key"), []byte(value)))
		check(t, d.Save([]byte(value)))
	}
	wantAfterCrash := func(value string) {
		t.Helper()
		found := crash(t, d)
		if got := contentOf(t, found); string(found.Saved()) != value || len(got) != 1 || got["key"] != value {
			t.Errorf("header %q with %v, want %q", found.Saved(), got, value)
		}
		if _, err := os.Stat(found.engine.name + CompactSuffix); err == nil {
			t.Error("the copy is left")
		}
	}
	save("before")
	e.mu.Lock()
	e.beginCompaction()
	check(t, e.copySome())
	e.mu.Unlock()
	save("copied")
	wantAfterCrash("copied")
	check(t, e.seal())
	wantAfterCrash("copied")
	e.file, e.reclaim.retired, e.reclaim.next = e.reclaim.next, e.file, nil // but the rename is not durable
	save("switched")
	wantAfterCrash("switched")
}

func TestGarbageOfAnEarlierProcessIsCollected(t *testing.T) {
	d := openDurable(t, filepath.Join(testsize.TempDir(t), "keys"))
	for _, key := range []string{"a", "b", "c", "d"} {
		check(t, d.Put([]byte(key), []byte("old")))
	}
	check(t, d.Save(nil))
	_, err := d.View()
	check(t, errors.Join(err, d.Put([]byte("a"), []byte("new")), d.DeleteRange([]byte("b"), []byte("d")), d.Save(nil)))
	d = crash(t, d)
	d.engine.worker.Wait()
	names := 0
	check(t, d.engine.file.keys.ForEach(func(_, _ []byte) error { names++; return nil }))
	if got := contentOf(t, d); names != 3 || !maps.Equal(got, map[string]string{"a": "new", "d": "old"}) {
		t.Errorf("the file has %d names, want two keys and the header; the engine has %v", names, got)
	}
}

func resume(t *testing.T, d *Durable) *kv.Machine {
	t.Helper()
	m, err := kv.Resume(kv.DefaultLimits(), d)
	check(t, err)
	return m
}

func snapshotOf(t *testing.T, m *kv.Machine) *bytes.Buffer {
	var b bytes.Buffer
	s := m.Snapshot().(*kv.Snapshot)
	_, err := s.WriteTo(&b)
	check(t, errors.Join(err, s.Close()))
	return &b
}

func TestStoreResumes(t *testing.T) {
	d := openDurable(t, filepath.Join(testsize.TempDir(t), "keys"))
	m, want := resume(t, d), kv.New(kv.DefaultLimits())
	log := [][]byte{m.UpgradeCommand(3, 7), kv.AppendCommand(nil, &kv.Command{Op: kv.OpRegister})}
	for i := range uint64(3000) {
		c := kv.Command{Op: kv.OpPut, Key: fmt.Append(nil, i*7919%2500), Value: []byte("value"), Session: 2, Serial: i + 1}
		if i%10 == 0 {
			c.Op, c.Value = kv.OpDelete, nil
		} else if i%10 == 1 {
			c.TTL = 500
		}
		log = append(log, kv.AppendCommand(nil, &c))
	}
	var replies [][]byte
	for i, c := range log {
		replies = append(replies, want.Apply(uint64(i+1), uint64(i), c, nil))
	}
	applyUpTo := func(end int) {
		t.Helper()
		for index, _, _ := m.Applied(); int(index) < end; index++ {
			if got := m.Apply(index+1, index, log[index], nil); !bytes.Equal(got, replies[index]) {
				t.Fatalf("entry %d: reply %q, want %q", index+1, got, replies[index])
			}
			check(t, m.Commit(index+1, 5))
		}
	}
	restart := func() uint64 {
		d = crash(t, d)
		m = resume(t, d)
		index, term, ok := m.Applied()
		if !ok || term != 5 || index != m.Index() {
			t.Fatalf("it resumes at %d@%d (%v) with the state of entry %d", index, term, ok, m.Index())
		}
		return index
	}
	applyUpTo(100)
	check(t, m.Sync())
	applyUpTo(150)
	if at := restart(); at != 100 {
		t.Errorf("it resumes at entry %d, and has synced entry 100", at)
	}
	applyUpTo(len(log) - 1)
	if at := restart(); at <= 100 {
		t.Error("without a Sync, the changes in memory have no bound")
	}
	applyUpTo(len(log))
	if !bytes.Equal(snapshotOf(t, m).Bytes(), snapshotOf(t, want).Bytes()) {
		t.Error("the state differs from that of a store that never crashed")
	}
}

func TestCrashDuringARestore(t *testing.T) {
	source := kv.New(kv.DefaultLimits())
	for i := range 2500 { // more than the engine may hold in memory
		put(t, source, fmt.Append(nil, i), []byte("value"))
	}
	d := openDurable(t, filepath.Join(testsize.TempDir(t), "keys"))
	m := resume(t, d)
	put(t, m, []byte("old"), []byte("value"))
	check(t, errors.Join(m.Commit(1, 1), m.Sync(), m.Restore(snapshotOf(t, source))))
	if half := resume(t, crash(t, d)); half.DigestFull() != kv.New(kv.DefaultLimits()).Digest() {
		t.Errorf("half a restore leaves the state of entry %d, want an empty one", half.Index())
	}
	check(t, m.Commit(2600, 2))
	if whole := resume(t, crash(t, d)); whole.DigestFull() != source.Digest() {
		t.Error("the restore is not saved")
	}
}

func TestDamagedDurableFileIsRefused(t *testing.T) {
	file := filepath.Join(testsize.TempDir(t), "keys")
	d := openDurable(t, file)
	m := resume(t, d)
	for i := range 300 {
		put(t, m, fmt.Append(nil, i), bytes.Repeat([]byte("v"), 100))
	}
	check(t, errors.Join(m.Commit(300, 1), m.Sync()))
	if _, err := OpenDurable(file); err == nil || errors.Is(err, kv.ErrDamaged) {
		t.Errorf("opening a file that is in use: %v", err)
	}
	used := int(d.engine.file.tx.Size())
	check(t, d.Close())
	intact, err := os.ReadFile(file)
	check(t, err)
	refused := 0
	for page := 2 * os.Getpagesize(); page < used; page += testsize.Reduce(3, 1) * os.Getpagesize() {
		data := bytes.Clone(intact)
		copy(data[page+16:], bytes.Repeat([]byte{0x7f}, 64))
		name := filepath.Join(testsize.TempDir(t), "keys")
		check(t, os.WriteFile(name, data, 0o600))
		var found *kv.Machine
		e, err := OpenDurable(name)
		if err == nil {
			found, err = kv.Resume(kv.DefaultLimits(), e)
			_ = e.Close()
		}
		if err != nil {
			refused++
		}
		if (err == nil && found.Digest() != m.Digest()) || (err != nil && !errors.Is(err, kv.ErrDamaged)) {
			t.Errorf("damage at %d: %v", page, err)
		}
	}
	if refused == 0 {
		t.Error("no damage is found")
	}
}

// Every later build must resume from this file. It has a deleted range, a session and a key with a deadline.
func TestFileOfFormat1(t *testing.T) {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		t.Skip("a bbolt file has the byte order of its machine")
	}
	dir := testsize.TempDir(t)
	check(t, os.CopyFS(dir, os.DirFS("testdata")))
	m := resume(t, openDurable(t, filepath.Join(dir, "format-1.db")))
	if index, term, _ := m.Applied(); index != 5 || term != 2 || m.Sessions() != 1 || m.DigestFull() != 0x7c01a18dbce4732c {
		t.Errorf("it resumes at %d@%d with %d sessions and the digest %#x", index, term, m.Sessions(), m.DigestFull())
	}
}
