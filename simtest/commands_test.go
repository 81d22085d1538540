package simtest_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/printed"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
)

// repeats runs the commands of a report, of which there are at least count. Each must fail with want.
func (u user) repeats(report string, count int, want string, env ...string) {
	u.Helper()
	printed.Repeat(u.T, report, u.command(env...).Env, "github.com/seaworthy-raft/seaworthy/simtest", count, want)
}

func TestPrintedCommandsRepeatTheFailure(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		test, mistake, want string
		env                 []string // for the first run only
		commands            int
		slow                bool
	}{
		{"TestMistakenMachine", "merge", "Restore keeps old state", []string{"SEAWORTHY_BASE=700"}, 2, false},
		{"TestMistakenMachine", "second-call", "invariant violated: always", []string{"SEAWORTHY_SEEDS=1", "SEAWORTHY_BASE=700"}, 2, false},
		{"TestMistakenMachine", "host", "the name of this host", []string{"SEAWORTHY_SEEDS=1"}, 1, false},
		{"FuzzTable", "merge", "Restore keeps old state", nil, 1, false},
		{"TestLeases", "local", `depends\s+on\s+the\s+clock`, []string{"SEAWORTHY_SEEDS=1"}, 1, false},
		{"TestLeases", "local-leaked", `depends\s+on\s+the\s+clock`, []string{"SEAWORTHY_SEEDS=1", "SEAWORTHY_FAKE_CLOCK=1"}, 1, false},
		{"TestMistakenWorkload", "logic", "wrong reply", []string{"SEAWORTHY_SEEDS=1"}, 2, true},
	} {
		t.Run(c.test+"/"+c.mistake, func(t *testing.T) {
			if c.slow {
				testsize.Slow(t)
			}
			if host, _ := os.Hostname(); c.mistake == "host" && calls.NewHostName(host, os.DirFS(".")) == nil {
				t.Skipf("this host is called %q", host)
			}
			t.Parallel()
			u := user{t, c.test, c.mistake}
			u.repeats(u.fails(c.env, c.want), c.commands, c.want)
		})
	}
}

// With SEAWORTHY_ARTIFACTS, two failures of one seed share a directory.
func TestScriptOfAnEarlierFailureDoesNotShadowARun(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	u := user{t, "TestMistakenWorkload", "logic"}
	env := []string{"SEAWORTHY_SEEDS=1", "SEAWORTHY_ARTIFACTS=" + t.TempDir()}
	dir := strings.TrimPrefix(replay.FindString(u.fails(env, "wrong reply")), "SEAWORTHY_REPLAY=")

	const script = `{"seaworthy_script": 1, "test": "TestMistakenWorkload", "steps": [{"op": "apply", "replica": 1}]}`
	if err := os.WriteFile(filepath.Join(dir, "script.json"), []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	u.repeats(u.fails(env, "wrong reply"), 2, "wrong reply")
}

func TestFailureThatNeedsEarlierSeedsNamesGlobalVariables(t *testing.T) {
	t.Parallel()
	u := user{t, "TestMistakenMachine", "global"}
	report := u.fails([]string{"SEAWORTHY_SEEDS=200"}, "too many deletions", "global variable")
	if out, passed := u.run(replay.FindString(report)); !passed {
		t.Errorf("the failure needs no earlier seeds:\n%s", out)
	}
}

func TestAlternativesOfRunSelectTheirOwnSeeds(t *testing.T) {
	t.Parallel()
	seed := regexp.MustCompile(`--- PASS: TestLeases/seed=(\d+)`)
	for pattern, want := range map[string][]string{
		"^TestLeases$|TestOther/seed=1":           {"1", "2"},
		"TestLeases$/seed=777|TestOther":          {"777"},
		"TestLeases$/seed=777|TestLeases$/seed=1": {"1", "777"},
		"TestLeases$/seed=777|TestLeases$/seed":   {"1", "2", "777"},
	} {
		cmd := user{t, "TestLeases", "plain"}.command("SEAWORTHY_SEEDS=2")
		cmd.Args = append(cmd.Args, "-test.short", "-test.run="+pattern)
		out, err := cmd.CombinedOutput()

		var got []string
		for _, match := range seed.FindAllSubmatch(out, -1) {
			got = append(got, string(match[1]))
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s runs the seeds %v, want %v; %v:\n%s", pattern, got, want, err, out)
		}
	}
}
