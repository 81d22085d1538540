package bolt

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/kvtest"
)

func open(t *testing.T) *Engine {
	e, err := Open(filepath.Join(testsize.TempDir(t), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

func TestEngine(t *testing.T) {
	kvtest.TestEngine(t, func(t *testing.T) kv.Engine { return open(t) })
}

func put(t testing.TB, m *kv.Machine, key, value []byte) {
	t.Helper()
	m.Apply(m.Index()+1, 0, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: key, Value: value}), nil)
	if err := m.Err(); err != nil {
		t.Fatal(err)
	}
}

// While a snapshot is held, the file grows by far more than bbolt maps at first, and no command waits for it: here it would wait forever.
func TestSnapshotHoldsUpNoCommand(t *testing.T) {
	m := kv.NewOn(kv.DefaultLimits(), open(t))
	put(t, m, []byte("before"), []byte("value"))
	s := m.Snapshot()
	value := make([]byte, 100<<10)
	for i := range 200 {
		put(t, m, fmt.Append(nil, i), value)
	}
	var b bytes.Buffer
	if _, err := s.WriteTo(&b); err != nil || b.Len() > 1000 {
		t.Errorf("a snapshot of %d bytes: %v", b.Len(), err)
	}
	if err := s.(io.Closer).Close(); err != nil {
		t.Error(err)
	}
}

// A file that is damaged, or that the disk cannot read, is an error, and neither a wrong answer nor the end of the process.
func TestDamage(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a mapped file cannot be truncated, and a damaged one stays open and so cannot be removed")
	}
	for name, damage := range map[string]func(f *os.File, size int64) error{
		"cut short": func(f *os.File, _ int64) error { return f.Truncate(0) },
		"zeros": func(f *os.File, size int64) error {
			_, err := f.WriteAt(make([]byte, size), 0)
			return err
		},
		"a bit in each page": func(f *os.File, size int64) error {
			var b [1]byte
			for at := int64(1000); at < size; at += 4096 {
				if _, err := f.ReadAt(b[:], at); err != nil {
					return err
				}
				b[0] ^= 4
				if _, err := f.WriteAt(b[:], at); err != nil {
					return err
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(testsize.TempDir(t), "keys")
			e, err := Open(file)
			if err != nil {
				t.Fatal(err)
			}
			m := kv.NewOn(kv.DefaultLimits(), e)
			value := bytes.Repeat([]byte("v"), 500)
			for i := range 10000 {
				put(t, m, fmt.Append(nil, i), value)
			}
			s := m.Snapshot() // everything is in the file now
			f, err := os.OpenFile(file, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			info, err := f.Stat()
			if err == nil {
				err = damage(f, info.Size())
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.WriteTo(io.Discard); err == nil {
				t.Error("a snapshot was written")
			}
			for i := 0; m.Err() == nil && i < 10000; i++ {
				var r kv.Reply
				reply := m.Query(kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: fmt.Append(nil, i)}), nil)
				if err := kv.DecodeReply(reply, &r); m.Err() == nil && (err != nil || !bytes.Equal(r.Value, value)) {
					t.Fatalf("key %d: %+v, %v", i, r, err)
				}
			}
			if m.Err() == nil {
				t.Error("nobody has noticed")
			}
			t.Log(m.Err())
			_ = e.Close() // it says what it finds, and comes back
			if _, err := os.Stat(file); err == nil {
				t.Error("the file is still there")
			}
		})
	}
}

func BenchmarkPut(b *testing.B) {
	for _, keys := range []int{1000, 1000000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			e, err := Open(filepath.Join(b.TempDir(), "keys"))
			if err != nil {
				b.Fatal(err)
			}
			defer e.Close()
			m := kv.NewOn(kv.DefaultLimits(), e)
			value := make([]byte, 100)
			for i := 0; b.Loop(); i++ {
				put(b, m, fmt.Append(nil, i*7919%keys), value)
			}
		})
	}
}

// A second process that is started on the same files by mistake does the first one no harm.
func TestOpenTwice(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the second Open fails, because an open file cannot be removed")
	}
	file := filepath.Join(testsize.TempDir(t), "keys")
	var stores []*kv.Machine
	for i := range 2 {
		e, err := Open(file)
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := e.Close(); err != nil {
				t.Error(err)
			}
		}()
		m := kv.NewOn(kv.DefaultLimits(), e)
		for n := range 3000 {
			put(t, m, fmt.Append(nil, n), fmt.Append(nil, i))
		}
		stores = append(stores, m)
	}
	for i, m := range stores {
		var r kv.Reply
		if err := kv.DecodeReply(m.Query(kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte("7")}), nil), &r); err != nil || string(r.Value) != fmt.Sprint(i) {
			t.Errorf("store %d has %q: %v", i, r.Value, err)
		}
	}
}
