package calls

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

// ledger is a persistent state machine that writes its file at each Sync, unless it has a bug.
type ledger struct {
	saved ledgerFile
	file  string
	bug   string
}

type ledgerFile struct{ Index, Term, Sum uint64 }

func (l *ledger) Apply(_, _ uint64, command, reply []byte) []byte {
	l.saved.Sum += uint64(command[0])
	return reply
}

func (l *ledger) Query(_, reply []byte) []byte           { return reply }
func (l *ledger) Restore(r io.Reader) error              { return json.NewDecoder(r).Decode(&l.saved.Sum) }
func (l *ledger) Applied() (index, term uint64, ok bool) { return l.saved.Index, l.saved.Term, true }

func (l *ledger) Snapshot() io.WriterTo {
	text, _ := json.Marshal(l.saved.Sum)
	return bytes.NewReader(text)
}

func (l *ledger) Commit(index, term uint64) error {
	if l.bug == "writes the state before the index" {
		if err := l.write(); err != nil {
			return err
		}
	}
	l.saved.Index, l.saved.Term = index, term
	return nil
}

func (l *ledger) Sync() error {
	if l.bug == "does not sync" {
		return nil
	}
	return l.write()
}

func (l *ledger) write() error {
	text, _ := json.Marshal(l.saved)
	return os.WriteFile(l.file, text, 0o600)
}

func TestCrashesFindMistakesInRecovery(t *testing.T) {
	for bug, want := range map[string]string{
		"":                                  "",
		"does not sync":                     "not a Commit since the last Sync",
		"writes the state before the index": "crashes, and opens its files again",
	} {
		s := &Subject{Files: true, Names: Names{"Apply", "Query", "Snapshot", "WriteTo", "Restore"},
			Command: func(r *rand.Rand, _ any, _ []Exchange) []byte { return []byte{byte(1 + r.IntN(9))} },
			Open: func(dir string) (Instance, error) {
				l := &ledger{file: filepath.Join(dir, "ledger"), bug: bug}
				text, err := os.ReadFile(l.file)
				if err == nil {
					err = json.Unmarshal(text, &l.saved)
				} else if errors.Is(err, fs.ErrNotExist) {
					err = nil
				}
				return Instance{Machine: l, State: func() any { return l.saved }}, err
			}}
		failed := Explore(s, nil, rand.New(rand.NewPCG(1, 2)), 8, 10)
		if failed == nil {
			if want != "" {
				t.Errorf("a state machine that %s passes", bug)
			}
			continue
		}
		report := Explain(Shrink(failed), failed)
		if want == "" || !strings.HasPrefix(report, kindRecovery) || !strings.Contains(report, want) {
			t.Errorf("bug %q is reported as:\n%s", bug, report)
		}
	}
}

// A compacting ledger replaces its one table by the next in the background, for a while after each Sync.
type compacting struct {
	*ledger
	compaction sync.WaitGroup
}

func (c *compacting) Sync() error {
	const levels = 40
	c.compaction.Wait()
	table := func(level int) string { return fmt.Sprint(c.file, ".table-", level) }
	if err := errors.Join(c.ledger.Sync(), os.WriteFile(table(0), []byte("rows"), 0o600)); err != nil {
		return err
	}
	c.compaction.Go(func() {
		for level := range levels {
			runtime.Gosched()
			_ = os.Rename(table(level), table(level+1)) // The state does not depend on it.
		}
	})
	return nil
}

func TestCrashDuringACompaction(t *testing.T) {
	s := &Subject{Files: true, Names: Names{"Apply", "Query", "Snapshot", "WriteTo", "Restore"},
		Open: func(dir string) (Instance, error) {
			c := &compacting{ledger: &ledger{file: filepath.Join(dir, "ledger")}}
			return Instance{Machine: c, State: func() any { return c.saved }, Close: c.compaction.Wait}, nil
		}}
	script := Script{Steps: []Step{{Op: OpSync, Replica: 1}, {Op: OpCrash, Replica: 1}}}
	if failed := Play(s, nil, script, 100); failed != nil {
		t.Error(failed.Failure())
	}
}

// A keyedLedger is like a database: it has no key for its position until the first Commit, and shows a restore only once
// that is committed.
type keyedLedger struct {
	*ledger
	keys     map[string]uint64
	restored map[string]uint64
}

func openKeyedLedger(dir, bug string) (Instance, error) {
	l := &keyedLedger{ledger: &ledger{file: filepath.Join(dir, "ledger"), bug: bug}, keys: map[string]uint64{}}
	text, err := os.ReadFile(l.file)
	if err == nil {
		err = json.Unmarshal(text, &l.keys)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return Instance{Machine: l, State: func() any { return l.keys }}, err
}

func (l *keyedLedger) Restore(r io.Reader) error {
	l.restored = map[string]uint64{}
	if l.bug == "invents a key" {
		l.restored["invented"] = 1
	}
	return l.ledger.Restore(r)
}

func (l *keyedLedger) Commit(index, _ uint64) error {
	if l.restored != nil {
		l.keys = l.restored
		l.restored = nil
	}
	l.keys["applied"] = index
	return nil
}

func (l *keyedLedger) Sync() error {
	text, _ := json.Marshal(l.keys)
	return os.WriteFile(l.file, text, 0o600)
}

func TestRestoreOfTheEmptyStateIsComparedAfterTheSameCommit(t *testing.T) {
	subject := func(bug string) *Subject {
		return &Subject{Files: true, Names: Names{"Apply", "Query", "Snapshot", "WriteTo", "Restore"},
			Open: func(dir string) (Instance, error) { return openKeyedLedger(dir, bug) }}
	}
	restore := []Step{{Op: OpSnapshot, Replica: 1, Snapshot: 3}, {Op: OpWrite, Replica: 1, Snapshot: 3},
		{Op: OpRestore, Replica: 2, Snapshot: 3}}

	for name, then := range map[string][]Step{
		"a query":                       {{Op: OpQuery, Replica: 2}},
		"a crash that loses the Commit": {{Op: OpCrash, Replica: 2}},
		"a crash that keeps the Commit": {{Op: OpSync, Replica: 2}, {Op: OpCrash, Replica: 2}},
	} {
		if failed := Play(subject(""), nil, Script{Steps: slices.Concat(restore, then)}, 1); failed != nil {
			t.Errorf("a restore and %s: %v", name, failed.Failure())
		}
	}

	failed := Play(subject("invents a key"), nil, Script{Steps: restore}, 1)
	if failed == nil {
		t.Fatal("a Restore that invents a key passes")
	}
	if _, report := Report(failed); !strings.Contains(report, `["invented"]`) || strings.Contains(report, `["applied"]`) {
		t.Errorf("the report must name the invented key, and not the position:\n%s", report)
	}
}
