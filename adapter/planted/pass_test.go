package planted

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
)

func TestFiledTally(t *testing.T) {
	if bug == "" {
		t.Skip("TestPassOfAConcurrentStateMachine runs it")
	}
	smtest.RunConcurrent(t, smtest.Spec[*tally]{
		Open:      func(dir string) (*tally, error) { return &tally{dir: dir, Counts: counts{}}, nil },
		Command:   countCommand,
		Query:     countKey,
		FakeClock: bug == "none-with-fake-clock",
	})
}

// A concurrent state machine is tested without a cluster, by other code than an FSM.
func TestPassOfAConcurrentStateMachine(t *testing.T) {
	for variant, says := range map[string]string{
		"none":                 "decades later got the same results",
		"none-with-fake-clock": "decades later got the same results",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", "^TestFiledTally$/^(calls|fake-clock)$")
			cmd.Env = append(os.Environ(), "PLANTED_BUG="+variant, "SEAWORTHY_SEEDS=1", "SEAWORTHY_FAKE_CLOCK=", "TMPDIR="+t.TempDir())
			out, err := cmd.CombinedOutput()
			if err != nil || !strings.Contains(string(out), says) || !strings.Contains(string(out), "not tested: a restart") {
				t.Errorf("want a pass with %q, and without a restart, got %v:\n%s", says, err, out)
			}
		})
	}
}
