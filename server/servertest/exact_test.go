package servertest

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestExactRunsRepeat(t *testing.T) {
	const childVariable = "SEAWORTHY_TEST_CHILD"
	if os.Getenv(childVariable) != "" {
		service := counterService()
		service.Exact = true
		Simulate(t, 2, service)
		return
	}

	testsize.Slow(t)
	hashes := func(env ...string) []string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", runPattern(t.Name()))
		cmd.Env = slices.Concat(os.Environ(), env, []string{childVariable + "=1", "SEAWORTHY_SKIP_UNSUPPORTED=1"})
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if reason := regexp.MustCompile(`runs will not repeat exactly.*`).Find(out); reason != nil {
			t.Skipf("%s", reason)
		}
		return regexp.MustCompile(`hash [0-9a-f]{16}`).FindAllString(string(out), -1)
	}
	both, second := hashes("SEAWORTHY_BASE=3"), hashes("SEAWORTHY_BASE=4", "SEAWORTHY_SEEDS=1")
	if len(both) != 2 || both[0] == both[1] || !slices.Equal(both[1:], second) {
		t.Errorf("seeds 3 and 4 have %v, and seed 4 alone has %v", both, second)
	}
}
