package planted

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// bug is the bug that this process has. Without one, TestRegistry and the like test the correct versions.
var bug = os.Getenv("PLANTED_BUG")

// TestMain lifts the time limits on calls and on shrinking, so that no result depends on the machine's speed.
func TestMain(m *testing.M) {
	if os.Getenv("SEAWORTHY_CALL_TIMEOUT") == "" {
		os.Setenv("SEAWORTHY_CALL_TIMEOUT", "10m")
	}
	m.Run()
}

var bugs = []struct {
	name     string
	headline string
	needs    int // the fewest commands that show it
}{
	{"registry-clock", "nondeterministic Apply: field services.Updated", 1},
	{"registry-no-tags", "incomplete snapshot: field services.Tags", 2},
	{"registry-shallow", "snapshot shares memory with live state: field services.", 2},
	{"registry-merge", "Restore keeps old state: field services", 2},
	{"bank-map-order", "nondeterministic Apply: field Balances", 3},
	{"bank-no-receipts", "incomplete snapshot: field Receipts", 1},
	{"bank-stays-frozen", "Restore keeps old state: field Frozen", 2},
	{"bank-sort", "query mutates: field Recent", 2},
	{"bank-boundary", "wrong reply: the reply to `withdraw ", 2},
	{"queue-random", "nondeterministic Apply: field Jobs.Token", 2},
	{"queue-next-from-jobs", "incomplete snapshot: field Next", 3},
	{"queue-shared-slice", "snapshot shares memory with live state: field Jobs.", 2},
	{"queue-peek-rotates", "query mutates: field Jobs", 2},
	{"queue-any-worker", "wrong reply: the reply to `ack ", 3},
	{"queue-stale-cache", "wrong reply: the reply to the query `stats`", 3},
}

var (
	headline = regexp.MustCompile(`(?m)^(?: *--- FAIL.*\n)+ +(.*)$`)
	command  = regexp.MustCompile(`(?m)^ +\d+\. `)
	replay   = regexp.MustCompile(`SEAWORTHY_REPLAY=(\S+)`)
)

// failing runs the test of a bug's state machine in another process, and returns its output. An empty subtest
// stands for all.
func failing(t *testing.T, bug, subtest string, env ...string) string {
	t.Helper()
	machine, _, _ := strings.Cut(bug, "-")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "(?i)^Test"+machine+"$/"+subtest)
	// The number of seeds is the default. Setting it keeps a busy machine from running fewer.
	cmd.Env = append(os.Environ(), "PLANTED_BUG="+bug, "SEAWORTHY_SEEDS=50", "SEAWORTHY_ARTIFACTS=", "TMPDIR="+t.TempDir())
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err == nil {
		t.Fatalf("the test passes:\n%s", out)
	}
	return string(out)
}

func TestPlantedBugs(t *testing.T) {
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			check := func(out string) {
				t.Helper()
				first, n := headline.FindStringSubmatch(out), len(command.FindAllString(out, -1))
				if first == nil || !strings.HasPrefix(first[1], b.headline) || n < b.needs || n > 2*b.needs {
					t.Fatalf("want %q with %d to %d commands:\n%s", b.headline, b.needs, 2*b.needs, out)
				}
				t.Logf("%d commands, of which it needs %d", n, b.needs)
			}
			out := failing(t, b.name, "")
			check(out)
			check(failing(t, b.name, "", replay.FindString(out)))
		})
	}
}
