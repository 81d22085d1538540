//go:build !seaworthy_exact

package kernel

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// TestPatched builds the tests of exact_test.go with the patch, and runs each in a process of its own.
func TestPatched(t *testing.T) {
	testsize.Slow(t)
	tools, err := toolchain.Prepare(t.Context(), ".", t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	} else if tools.Inexact != nil {
		t.Skip(tools.Inexact)
	}
	program := filepath.Join(t.TempDir(), "kernel.test.exe") // Windows needs the extension
	if out, err := tools.Command(t.Context(), "test", "-vet=off", "-c", "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	run := func(t *testing.T, seed int, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, append(args, "-test.timeout=1m", fmt.Sprint("-seed=", seed))...)
		cmd.Env = append(os.Environ(), toolchain.RunEnvironment...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, out)
		}
		return string(out)
	}
	for name := range strings.FieldsSeq(run(t, 0, "-test.list=.")) {
		t.Run(name, func(t *testing.T) {
			for seed := range 5 {
				run(t, seed, "-test.run=^"+name+"$")
			}
		})
	}
	t.Run("seeds repeat", func(t *testing.T) {
		trace := func(seed int) string {
			return regexp.MustCompile(`trace \w+`).FindString(run(t, seed, "-test.run=TestBusyProgram"))
		}
		if a, again, b := trace(1), trace(1), trace(2); a != again || a == b {
			t.Errorf("seed 1 gave %q and %q, and seed 2 gave %q", a, again, b)
		}
	})
}
