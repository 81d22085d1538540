package fsmtest_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
)

// This is a top-level test in a package without TestMain. Even there, the fake clock's process starts only on request.
func TestSecondProcessRunsOnlyOnRequest(t *testing.T) {
	if request := os.Getenv("FAKE_CLOCK_REQUEST"); request != "" {
		if _, err := os.MkdirTemp(os.Getenv("SETUP_DIR"), "counted"); err != nil {
			t.Fatal(err)
		}
		fsmtest.Run(t, fsmtest.Spec[*store]{New: newStore, FakeClock: request == "field", Command: func(r *rand.Rand) []byte {
			return fmt.Appendf(nil, `{"op":"add","key":"k%d"}`, r.IntN(10))
		}})
		return
	}

	for _, c := range []struct {
		request, says string
		processes     int
	}{
		{"none", "decades later got the same results", 1},
		{"field", "decades later got the same results", 2},
	} {
		dir := t.TempDir()
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "FAKE_CLOCK_REQUEST="+c.request, "SETUP_DIR="+dir, "SEAWORTHY_SEEDS=1",
			"SEAWORTHY_FAKE_CLOCK=", "SEAWORTHY_CALL_TIMEOUT=10m")
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), c.says) {
			t.Errorf("%s: want a pass with %q, got %v:\n%s", c.request, c.says, err, out)
		}
		if setUps, _ := filepath.Glob(filepath.Join(dir, "counted*")); len(setUps) != c.processes {
			t.Errorf("%s: the set-up has run %d times, want %d", c.request, len(setUps), c.processes)
		}
	}
}
