package planted

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/hashicorp/raft"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
)

// roster is an FSM that holds a set of names. Its variants are easy to report in a misleading way.
type roster struct {
	restored bool // harmless
	names    map[string]bool
	index    uint64
	stamp    int64
}

// clockReads drives a clock that often, but not always, advances between two replicas.
var clockReads atomic.Int64

func (s *roster) Apply(l *raft.Log) any {
	verb, name, _ := strings.Cut(string(l.Data), " ")
	had := s.names[name]
	if verb == "add" {
		s.names[name] = true
	} else {
		delete(s.names, name)
	}
	s.index = l.Index

	switch bug {
	case "roster-clock":
		s.stamp = clockReads.Add(1) * 4 / 5
	case "roster-empty-snapshot", "roster-no-names":
		return nil
	}
	return had
}

func (s *roster) Snapshot() (raft.FSMSnapshot, error) {
	switch bug {
	case "roster-nil-snapshot":
		return nil, nil
	case "roster-empty-snapshot":
		return rosterSnapshot(""), nil
	case "roster-no-names":
		return rosterSnapshot(fmt.Sprintln(s.index)), nil
	}
	return rosterSnapshot(fmt.Sprintln(s.index, strings.Join(slices.Sorted(maps.Keys(s.names)), " "))), nil
}

type rosterSnapshot string

func (rosterSnapshot) Release() {}

func (s rosterSnapshot) Persist(sink raft.SnapshotSink) error {
	_, err := io.WriteString(sink, string(s))
	return err
}

func (s *roster) Restore(r io.ReadCloser) error {
	s.restored = strings.HasPrefix(bug, "roster-flag")
	if bug != "roster-flag-and-merge" {
		clear(s.names)
	}

	text, err := io.ReadAll(r)
	index, names, _ := strings.Cut(string(text), " ")
	_, _ = fmt.Sscan(index, &s.index)
	for name := range strings.FieldsSeq(names) {
		s.names[name] = true
	}
	return err
}

func TestRoster(t *testing.T) {
	fsmtest.Run(t, fsmtest.Spec[*roster]{
		New:     func() *roster { return &roster{names: map[string]bool{}} },
		Command: countCommand,
		Config:  fewSeeds(),
	})
}

// flagged is a tally with harmless fields, and with a recovery that keeps old counts.
type flagged struct {
	restored bool
	opaque   unsafe.Pointer
	*tally
}

func (s *flagged) RecoverFromSnapshot(r io.Reader, files []statemachine.SnapshotFile, stop <-chan struct{}) error {
	merged := s.Counts
	err := s.tally.RecoverFromSnapshot(r, files, stop)
	maps.Copy(merged, s.Counts)
	s.Counts = merged
	s.restored = true
	return err
}

func TestFlagged(t *testing.T) {
	if bug == "" {
		t.Skip("TestAdvice runs it")
	}
	dir := t.TempDir()
	smtest.RunConcurrent(t, smtest.Spec[*flagged]{
		New: func() *flagged {
			s := &flagged{tally: &tally{dir: dir, Counts: counts{}}}
			if bug == "flagged-opaque" {
				s.opaque = unsafe.Pointer(s)
			}
			return s
		},
		Command: countCommand,
		Ignore:  []string{"buffer"},
	})
}

func TestAdvice(t *testing.T) {
	for _, c := range []struct{ bug, subtest, want, unwanted string }{
		{"roster-flag-and-merge", "", "Restore keeps old state: field restored or names", "is it a bug?"},
		{"flagged-merge", "calls", "RecoverFromSnapshot keeps old state: field restored or tally.Counts", "is it a bug?"},
		{"roster-flag", "", `Ignore: []string{"restored"}`, "Do not"},
		{"roster-no-names", "", "Without Spec.Query", "Ignore: []"},
		{"roster-empty-snapshot", "", "Persist writes nothing", "Ignore: []"},
		{"roster-clock", "clock", "time.Now", "order of a map"},
		{"roster-nil-snapshot", "", "Snapshot fails", "Persist"},
		{"flagged-opaque", "", "set Spec.Query, and Spec.Open in place of New", "steps:"},
		{"tally-own-stop-error", "stop", "only has the text of dragonboat's error", "is it a bug?"},
	} {
		t.Run(c.bug, func(t *testing.T) {
			t.Parallel()
			check := func(out string) {
				t.Helper()
				text := strings.Join(strings.Fields(out), " ")
				if !strings.Contains(text, c.want) || strings.Contains(text, c.unwanted) {
					t.Fatalf("want %q, and not %q:\n%s", c.want, c.unwanted, out)
				}
			}
			out := failing(t, c.bug, c.subtest)
			check(out)
			if saved := replay.FindString(out); saved != "" {
				check(failing(t, c.bug, "", saved))
			}
		})
	}
}

func TestLaterWrongReplyKeepsTheReportOfItsCause(t *testing.T) {
	t.Parallel()
	out := failing(t, "bank-sort", "seed=26$")
	if !strings.Contains(out, "query mutates: field Recent") || !strings.Contains(out, "Probably: in a longer run") {
		t.Error(out)
	}
}
