package fsmtest_test

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/printed"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// leaseMistake is the mistake that a lease makes in this process.
var leaseMistake = os.Getenv("LEASE_MISTAKE")

// A lease is granted for 30 seconds from AppendedAt.
type lease struct{ until time.Time }

func (s *lease) Apply(l *raft.Log) any {
	now := l.AppendedAt
	if leaseMistake == "local-clock" {
		now = time.Now()
	}
	if now.Before(s.until) {
		return "held"
	}
	s.until = l.AppendedAt.Add(30 * time.Second)
	if leaseMistake == "local-zone" {
		return "granted until " + s.until.Local().Format(time.Kitchen)
	}
	return "granted"
}

func (s *lease) Snapshot() (raft.FSMSnapshot, error) {
	unit := map[string]time.Duration{"milliseconds": time.Millisecond, "microseconds": time.Microsecond}[leaseMistake]
	text, err := s.until.Truncate(unit).MarshalText()
	return leaseSnapshot(text), err
}

func (s *lease) Restore(r io.ReadCloser) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return s.until.UnmarshalText(text)
}

type leaseSnapshot []byte

func (leaseSnapshot) Release() {}

func (s leaseSnapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s)
	return err
}

func TestLease(t *testing.T) {
	fsmtest.Run(t, fsmtest.Spec[*lease]{New: func() *lease { return &lease{} }, Command: add, Config: simtest.Config{Seeds: 2}})
}

func TestMistakesWithAppendedAt(t *testing.T) {
	for mistake, want := range map[string]string{
		"local-clock":  `(?s)nondeterministic Apply: the reply.*depends\s+on\s+the\s+clock`,
		"local-zone":   `(?s)nondeterministic Apply: the reply.*depends\s+on\s+the\s+local\s+zone`,
		"milliseconds": "incomplete snapshot: .*until",
		"microseconds": "incomplete snapshot: .*until",
	} {
		t.Run(mistake, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLease$")
			cmd.Env = append(os.Environ(), "LEASE_MISTAKE="+mistake, "SEAWORTHY_CALL_TIMEOUT=10m", "SEAWORTHY_ARTIFACTS=",
				"TMPDIR="+t.TempDir())
			out, err := cmd.CombinedOutput()
			if err == nil || !regexp.MustCompile(want).Match(out) {
				t.Errorf("want a failure with %q:\n%s", want, out)
			}
			printed.Repeat(t, string(out), cmd.Env, "github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest", 1, want)
		})
	}
}
