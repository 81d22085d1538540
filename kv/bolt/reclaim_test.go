package bolt

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dirBytes(t *testing.T, e *Engine) (size int64) {
	names, err := filepath.Glob(e.name + "*")
	check(t, err)
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	return size
}

// The files shrink by themselves, however the keys were deleted, and the remaining keys are intact.
func TestSpaceReturns(t *testing.T) {
	const keys = 3000
	key := func(i int) []byte { return fmt.Appendf(nil, "%04d", i) }
	for name, c := range map[string]struct {
		left   int
		remove func(*Engine) error
	}{
		"range": {100, func(e *Engine) error { return e.DeleteRange(key(50), key(keys-50)) }},
		"clear": {0, (*Engine).Clear},
		"key by key": {keys / 30, func(e *Engine) (err error) {
			for i := 0; i < keys && err == nil; i++ {
				if i%30 != 0 {
					err = e.Delete(key(i))
				}
			}
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			e := open(t)
			e.reclaim.settle = time.Millisecond
			for i := range keys {
				check(t, e.Put(key(i), bytes.Repeat(key(i), 1000)))
			}
			full := dirBytes(t, e)
			check(t, c.remove(e))
			e.worker.Wait()
			left := 0
			check(t, e.Ascend(key(0), key(keys), func(key, value []byte) bool {
				left++
				return bytes.Equal(value, bytes.Repeat(key, 1000))
			}))
			if size := dirBytes(t, e); size > full/3 || left != c.left {
				t.Errorf("%d keys in %d bytes, down from %d; want %d keys", left, size, full, c.left)
			}
		})
	}
}

// The test takes the goroutine's steps itself, so that writes, deletions and views fall between any two of them.
func TestChangesDuringCompaction(t *testing.T) {
	e, random := open(t), rand.New(rand.NewPCG(1, 2))
	e.reclaim.running = true
	model := map[string]string{}
	same := func(what string, r kv.Ranger, want map[string]string) {
		t.Helper()
		got := map[string]string{}
		check(t, r.Ascend([]byte{0}, []byte{0xff}, func(key, value []byte) bool {
			got[string(key)] = string(value)
			return true
		}))
		if !maps.Equal(got, want) {
			t.Fatalf("%s has %d keys, which differ from the %d that it should have", what, len(got), len(want))
		}
	}
	type held struct {
		kv.View
		want map[string]string
	}
	var views []held
	key := func() string { return fmt.Sprintf("%04d", random.IntN(5000)) }
	files := map[*file]bool{}
	for round := range testsize.Scale(100, 300, 3000) {
		for range random.IntN(200) {
			if k := key(); random.IntN(5) == 0 {
				delete(model, k)
				check(t, e.Delete([]byte(k)))
			} else {
				model[k] = fmt.Sprint(round)
				check(t, e.Put([]byte(k), []byte(model[k])))
			}
		}
		switch random.IntN(12) {
		case 0, 1:
			from := key()
			end := from[:1] + "9999"
			maps.DeleteFunc(model, func(k, _ string) bool { return k >= from && k < end })
			check(t, e.DeleteRange([]byte(from), []byte(end)))
		case 2:
			v, err := e.View()
			check(t, err)
			views = append(views, held{v, maps.Clone(model)})
		case 3, 4:
			if len(views) > 0 {
				i := random.IntN(len(views))
				same("a view", views[i], views[i].want)
				check(t, views[i].Close())
				views = slices.Delete(views, i, i+1)
			}
		case 5:
			e.file.cleared = true // starts a compaction
			same("the engine", e, model)
		}
		e.step()
		e.reclaim.running, files[e.file] = true, true
	}
	same("the engine", e, model)
	if len(files) < 5 {
		t.Errorf("only %d compactions", len(files)-1)
	}
}

// Deleted ranges leave neither spans nor pages behind without bound.
func TestManyRanges(t *testing.T) {
	e := open(t)
	e.reclaim.settle, e.reclaim.running = 0, true
	for i := range spansMin {
		key := fmt.Appendf(nil, "%04d", i)
		check(t, e.Put(key, key))
		check(t, e.DeleteRange(key, append(key, 0)))
	}
	for more := true; more; {
		_, more = e.step()
	}
	if n := len(e.file.spans); n > spansMin || len(e.file.garbage) > 0 {
		t.Errorf("%d spans, and %d extents of garbage", n, len(e.file.garbage))
	}
}

// The file outgrows its memory map while one view is unread and another is stopped in its visitor. If views were
// transactions, the writes would wait forever.
func TestRemapWaitsForNoView(t *testing.T) {
	e := open(t)
	check(t, e.file.close())
	var err error
	e.file, err = create(e.name, 0, false)
	check(t, err)
	check(t, e.Put([]byte("k"), []byte("old")))
	unread, err1 := e.View()
	read, err2 := e.View()
	check(t, err1)
	check(t, err2)
	check(t, read.Ascend([]byte("a"), []byte("z"), func(_, _ []byte) bool {
		for i := range 40 {
			check(t, e.Put(fmt.Append([]byte("k"), i), make([]byte, 100<<10)))
			check(t, e.Put([]byte("k"), []byte("new")))
		}
		return true
	}))
	var got []string
	check(t, unread.Ascend([]byte("a"), []byte("z"), func(key, value []byte) bool {
		got = append(got, string(key)+"="+string(value))
		return true
	}))
	if !slices.Equal(got, []string{"k=old"}) {
		t.Errorf("the view holds %.40q", got)
	}
}

// Small writes between large values do not make one commit rewrite them all.
func TestCommitsAreBounded(t *testing.T) {
	testsize.Slow(t)
	e := open(t)
	const values = 120
	for i := range values {
		check(t, e.Put(fmt.Appendf(nil, "%03d", i), make([]byte, 400<<10)))
	}
	for i := range values + 1 {
		before := e.file.db.Stats()
		if i < values {
			check(t, e.Put(fmt.Appendf(nil, "%03d+", i), []byte("small")))
		} else {
			check(t, e.do(nil, e.commit))
		}
		after := e.file.db.Stats()
		if written := after.TxStats.GetPageAlloc() - before.TxStats.GetPageAlloc(); written > dirtyBytesMax {
			t.Fatalf("one commit has written %d bytes", written)
		}
	}
}

// heapWatcher is a writer that records the largest live heap.
type heapWatcher struct {
	io.Writer
	unseen int
	most   uint64
}

func (w *heapWatcher) Write(b []byte) (int, error) {
	w.unseen += len(b)
	if w.unseen >= 16<<20 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		w.unseen, w.most = 0, max(w.most, m.HeapAlloc)
	}
	return w.Writer.Write(b)
}

// The heap does not grow with a store that is written, snapshotted and restored.
func TestHeapStaysSmall(t *testing.T) {
	testsize.Slow(t)
	source, target := kv.NewOn(kv.DefaultLimits(), open(t)), kv.NewOn(kv.DefaultLimits(), open(t))
	heap := &heapWatcher{Writer: io.Discard}
	for i, size := 0, 0; size < testsize.Pick(40<<20, 512<<20); i++ {
		value := make([]byte, []int{1000, 300 << 10}[i%200/199])
		put(t, source, fmt.Appendf(nil, "%03d/%d", i/1000, i), value)
		n, _ := heap.Write(value)
		size += n
	}
	r, w := io.Pipe()
	heap.Writer = w
	go func() {
		_, err := source.Snapshot().WriteTo(heap)
		w.CloseWithError(err)
	}()
	check(t, target.Restore(r))
	if heap.most > 16<<20 || target.Digest() != source.Digest() {
		t.Errorf("a live heap of %d bytes; digest %#x, want %#x", heap.most, target.Digest(), source.Digest())
	}
}
