package calls

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	seaworthy "github.com/seaworthy-raft/seaworthy/replica"
)

// An audit collects what the strict machines of one test see.
type audit struct {
	t         *testing.T
	forgetful bool // a restore leaves the sum out
	open      atomic.Int32
	seen      sync.Map
}

func (a *audit) require(ok bool, rule string) {
	if !ok {
		a.t.Error("dragonboat never does this: " + rule)
	}
}

func (a *audit) noteIf(happened bool, what string) {
	if happened {
		a.seen.Store(what, true)
	}
}

// strict is an on-disk state machine that objects to each call that dragonboat would not make.
type strict struct {
	Machine // is nil, because Apply and Restore must not be called
	*audit
	file                                                            string
	index, sum                                                      atomic.Uint64
	opened, prepared, saving, recovering, unsynced, stopped, closed atomic.Bool
}

func (m *strict) requireRunning() {
	m.require(m.opened.Load() && !m.closed.Load(), "a call before Open or after Close")
	m.require(!m.unsynced.Load(), "a call between a restore and its Sync")
}

func (m *strict) load(r io.Reader) error {
	var index, sum uint64
	if _, err := fmt.Fscanf(r, "%d %d;", &index, &sum); err != nil {
		return err
	}
	m.require(!m.recovering.Load() || index > m.index.Load(), "a snapshot without a new command")
	m.index.Store(index)
	if !m.forgetful || !m.recovering.Load() {
		m.sum.Store(sum)
	}
	return nil
}

func (m *strict) text() string { return fmt.Sprintf("%d %d;", m.index.Load(), m.sum.Load()) }

func (m *strict) Open() (uint64, error) {
	m.require(!m.opened.Swap(true), "a second Open")
	m.noteIf(m.stopped.Load(), "stopped Open")
	text, err := os.ReadFile(m.file)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	err = m.load(strings.NewReader(string(text)))
	return m.index.Load(), err
}

func (m *strict) ApplyEntries(entries []core.Entry) [][]byte {
	m.requireRunning()
	first, last := uint64(entries[0].Index), uint64(entries[len(entries)-1].Index)
	m.require(first >= firstIndex && first > m.index.Load(), "an index that is too low")
	m.require(last-first+1 == uint64(len(entries)), "a gap within a batch")
	m.noteIf(last > first, "batch")
	m.noteIf(m.index.Load() > 0 && first > m.index.Load()+1, "gap")
	m.noteIf(last > 1<<32, "large index")
	m.noteIf(m.prepared.Load(), "late snapshot")
	m.noteIf(m.saving.Load(), "update during a save")
	for _, e := range entries {
		m.sum.Add(uint64(e.Data[0]))
	}
	m.index.Store(last)
	return make([][]byte, len(entries))
}

func (m *strict) Query(_, reply []byte) []byte {
	m.require(m.opened.Load(), "a query before Open")
	m.noteIf(m.closed.Load(), "query after Close")
	return fmt.Append(reply, m.sum.Load())
}

func (m *strict) Sync() error {
	m.unsynced.Store(false)
	m.requireRunning()
	return errors.Join(os.WriteFile(m.file+".new", []byte(m.text()), 0o600), os.Rename(m.file+".new", m.file))
}

type strictSnapshot struct {
	m    *strict
	text string
}

func (m *strict) Snapshot() io.WriterTo {
	m.requireRunning()
	m.require(!m.prepared.Swap(true), "two snapshots at once")
	return strictSnapshot{m, m.text()}
}

func (s strictSnapshot) WriteTo(w io.Writer) (int64, error) {
	s.m.requireRunning()
	s.m.saving.Store(true)
	defer s.m.saving.Store(false)
	n, err := io.WriteString(w, s.text)
	s.m.noteIf(s.m.stopped.Load(), "stopped save")
	s.m.noteIf(err != nil, "write error")
	if err != nil {
		return 0, seaworthy.ErrSnapshotDeclined
	}
	return int64(n), nil
}

func (s strictSnapshot) Close() error {
	s.m.prepared.Store(false)
	return nil
}

func (m *strict) RestoreFrom(_ io.WriterTo, r io.Reader) error {
	m.requireRunning()
	m.require(!m.prepared.Load(), "a restore while a snapshot is pending")
	m.unsynced.Store(true)
	m.recovering.Store(true)
	defer m.recovering.Store(false)
	err := m.load(r)
	m.noteIf(m.stopped.Load(), "stopped restore")
	m.noteIf(err != nil, "read error")
	return err
}

func (m *strict) Reuse() {}
func (m *strict) Stop()  { m.stopped.Store(true) }

func (m *strict) close() {
	m.require(m.stopped.Load() && !m.prepared.Load(), "Close without a stop, or during a snapshot")
	m.require(!m.closed.Swap(true), "a second Close")
	m.open.Add(-1)
}

func (a *audit) subject() *Subject {
	input := func(r *rand.Rand, _ any, _ []Exchange) []byte { return []byte{byte(1 + r.IntN(3))} }
	s := &Subject{
		Concurrent: true, OnDisk: true, Files: true, ByQueries: true, Command: input, Query: input,
		Names: Names{"Update", "Lookup", "PrepareSnapshot", "SaveSnapshot", "RecoverFromSnapshot"},
		Open: func(dir string) (Instance, error) {
			a.require(a.open.Add(1) == 1, "two open state machines for one replica")
			m := &strict{audit: a, file: filepath.Join(dir, "state")}
			return Instance{Machine: m, Close: m.close}, nil
		},
	}
	if f := s.IgnoreLocal(nil); f != nil {
		a.t.Fatal(f)
	}
	return s
}

func TestThemesMakeAllAndOnlyDragonboatsCalls(t *testing.T) {
	a := &audit{t: t}
	s, random := a.subject(), rand.New(rand.NewPCG(1, 2))
	for _, theme := range s.Themes() {
		for range 4 {
			if failed := theme.Try(s, nil, random, random, 30); failed != nil {
				t.Fatalf("%s: %v", theme.Name, failed.Failure())
			}
		}
	}

	for _, what := range []string{"batch", "gap", "large index", "late snapshot", "update during a save", "query after Close",
		"stopped Open", "stopped save", "stopped restore", "write error", "read error"} {
		if _, ok := a.seen.Load(what); !ok {
			t.Errorf("no script had this: %s", what)
		}
	}
}

func TestShrinkingKeepsToDragonboatsCalls(t *testing.T) {
	a := &audit{t: t, forgetful: true}
	s, random := a.subject(), rand.New(rand.NewPCG(1, 2))
	failed := s.Themes()[0].Try(s, nil, random, random, 30)
	if failed == nil {
		t.Fatal("the bug is not found")
	}
	small := Shrink(failed)
	if text := Explain(small, failed); small.Commands() != 1 || !strings.HasPrefix(text, kindIncomplete) {
		t.Error(text)
	}
}
