package service_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

// fileSum is a Durable state in one file.
type fileSum struct {
	Sum    int
	Record []byte
	name   string
}

func (f *fileSum) Digest() uint64             { return uint64(f.Sum) }
func (f *fileSum) Committed() ([]byte, error) { return f.Record, nil }
func (f *fileSum) Snapshot() io.WriterTo      { return constant(must(json.Marshal(f.Sum))) }

type constant []byte

func (c constant) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(c).WriteTo(w) }

func (f *fileSum) Restore(r io.Reader) error {
	f.Sum = 0
	if err := json.NewDecoder(r).Decode(&f.Sum); err != io.EOF {
		return err
	}
	return nil
}

func (f *fileSum) Commit(record []byte) error {
	f.Record = record
	return errors.Join(os.WriteFile(f.name+".new", must(json.Marshal(f)), 0o600), os.Rename(f.name+".new", f.name))
}

func newFileSum(executed *atomic.Int64) *service.Service[fileSum] {
	s := &service.Service[fileSum]{Name: "sum", Open: func(dir string) (*fileSum, error) {
		f := &fileSum{name: filepath.Join(dir, "sum")}
		text, err := os.ReadFile(f.name)
		if errors.Is(err, fs.ErrNotExist) {
			return f, nil
		}
		return f, errors.Join(err, json.Unmarshal(text, f))
	}}
	service.Command(s, "add", func(f *fileSum, _ service.Entry, n int) (int, error) {
		executed.Add(1)
		f.Sum += n
		return f.Sum, nil
	})
	return s
}

func TestSimulateDurable(t *testing.T) {
	testsize.Slow(t)
	servicetest.Simulate(t, newFileSum(new(atomic.Int64)), servicetest.Options[fileSum]{Seeds: testsize.Pick(2, 10)})
}

// After a restart, a durable state has its sessions, and does not execute again what it has committed.
func TestDurableStateResumes(t *testing.T) {
	t.Parallel()
	var executed atomic.Int64
	s, l := newFileSum(&executed), newLone(t)
	stop := l.start(s.Run)
	session := l.session()
	l.want("200 5", "POST /v1/call/add", "5", session, "Serial: 1")
	l.want("200", "POST /v1/snapshot", "")
	stop()
	stop = l.start(s.Run)
	l.want("200 5", "POST /v1/call/add", "5", session, "Serial: 1")
	l.want("200 7", "POST /v1/call/add", "2", session, "Serial: 2")
	if executed.Load() != 2 {
		t.Errorf("%d commands were executed, want 2", executed.Load())
	}
	stop()
	if code := s.Run(t.Context(), []string{"refetch", "--dir", filepath.Join(l.dir, "data")}, io.Discard, t.Output()); code != 3 {
		t.Errorf("refetch at the only voter has exited with %d", code)
	}
}
