package planted

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/printed"
)

// fromHost returns what a state machine with the bug takes from its host.
func fromHost() []byte {
	switch bug {
	case "host-clock":
		return fmt.Append(nil, time.Now().Year() > 2070)
	case "host-zone":
		return time.Unix(0, 0).AppendFormat(nil, time.Kitchen)
	case "host-name":
		name, _ := os.Hostname()
		return []byte(name)
	case "host-goroutine":
		go func() { select {} }()
	}
	return nil
}

func withHost(entries []statemachine.Entry, err error) ([]statemachine.Entry, error) {
	for i := range entries {
		entries[i].Result.Data = fromHost()
	}
	return entries, err
}

type hostedTally struct{ *tally }

func (s hostedTally) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	return withHost(s.tally.Update(entries))
}

type hostedJournal struct{ *journal }

func (j hostedJournal) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	return withHost(j.journal.Update(entries))
}

// hostedCounter is an IStateMachine that counts its commands.
type hostedCounter struct{ n uint64 }

func (c *hostedCounter) Update(statemachine.Entry) (statemachine.Result, error) {
	c.n++
	return statemachine.Result{Value: c.n, Data: fromHost()}, nil
}

func (c *hostedCounter) Lookup(any) (any, error) { return c.n, nil }
func (c *hostedCounter) Close() error            { return nil }

func (c *hostedCounter) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	_, err := fmt.Fprint(w, c.n)
	return err
}

func (c *hostedCounter) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	_, err := fmt.Fscan(r, &c.n)
	return err
}

func TestHosted(t *testing.T) {
	if bug == "" {
		t.Skip("TestDependenceOnTheHostIsFound runs it")
	}
	t.Run("regular", func(t *testing.T) {
		smtest.Run(t, smtest.Spec[*hostedCounter]{New: func() *hostedCounter { return &hostedCounter{} }, Command: countCommand})
	})
	t.Run("concurrent", func(t *testing.T) {
		smtest.RunConcurrent(t, smtest.Spec[hostedTally]{
			Open:    func(dir string) (hostedTally, error) { return hostedTally{&tally{dir: dir, Counts: counts{}}}, nil },
			Command: countCommand,
			Query:   countKey,
		})
	})
	t.Run("on-disk", func(t *testing.T) {
		smtest.RunOnDisk(t, smtest.Spec[hostedJournal]{
			Open:    func(dir string) (hostedJournal, error) { return hostedJournal{newJournal(dir)}, nil },
			Command: countCommand,
			Query:   countKey,
		})
	})
}

func TestDependenceOnTheHostIsFound(t *testing.T) {
	const pkg = "github.com/seaworthy-raft/seaworthy/adapter/planted"
	for _, kind := range []string{"regular", "concurrent", "on-disk"} {
		for _, c := range []struct {
			bug, subtest, want string
			commands           int
		}{
			{"host-clock", "fake-clock", `Update depends\s+on\s+the\s+clock`, 1},
			{"host-zone", "fake-clock", `depends\s+on\s+the\s+local\s+zone`, 1},
			{"host-name", "host-name", "nondeterministic Update: it uses the name of this host", 1},
			{"host-goroutine", "fake-clock", "a goroutine outlives the state machine", 0},
		} {
			t.Run(kind+"/"+c.bug, func(t *testing.T) {
				t.Parallel()
				cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestHosted$/"+kind+"/"+c.subtest)
				cmd.Env = append(os.Environ(), "PLANTED_BUG="+c.bug, "SEAWORTHY_SEEDS=1", "SEAWORTHY_ARTIFACTS=", "TMPDIR="+t.TempDir())
				out, err := cmd.CombinedOutput()
				if c.bug == "host-name" && regexp.MustCompile("too common a word").Match(out) {
					t.Skip("this host's name is not sought")
				}
				if err == nil || !regexp.MustCompile(c.want).Match(out) {
					t.Fatalf("want a failure with %q:\n%s", c.want, out)
				}
				printed.Repeat(t, string(out), cmd.Env, pkg, c.commands, c.want)
			})
		}
	}
}
