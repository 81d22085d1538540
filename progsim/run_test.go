package progsim_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func TestWhatUsersSee(t *testing.T) {
	testsize.VerySlow(t)
	tmp := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-v", "-cover", "./testdata/user")
	cmd.Env = append(os.Environ(), "SEAWORTHY_SKIP_UNSUPPORTED=1", "TMPDIR="+tmp,
		"SEAWORTHY_BASE=", "SEAWORTHY_SEEDS=", "SEAWORTHY_PROGRAM_SEED=")
	out, _ := cmd.CombinedOutput() // some of the tests fail
	if !hasDisks || bytes.Contains(out, []byte("--- SKIP")) {
		t.Skipf("%s", out)
	}

	for _, want := range []string{
		`the seeds \[[\d ]+\] have also run`,
		`power-loss +[1-9]\d* disks in use\s+disk-error +[1-9]\d* file calls`,
		`--- PASS: TestOneSeed`,
		`proves nothing about power-loss`,
		`warning: db writes to \S+/journal, which is outside its dir`,
		`--- FAIL: TestOnlyTheLockIsInDir`,
		`(?s)returns: invalid database\s+it first failed in this way at .*on db, journal (keeps its size|is torn)[^\n]*user.Append`,
		`coverage: 100.0%`,
	} {
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("the output lacks %s", want)
		}
	}
	saved, _ := filepath.Glob(filepath.Join(tmp, "progsim-seed-*", "machines", "db", "journal"))
	if len(saved) != 1 {
		t.Errorf("the saved journals are %v", saved)
	} else if data, _ := os.ReadFile(saved[0]); !bytes.Contains(data, []byte{0}) {
		t.Errorf("the saved journal is intact: %q", data)
	}
	if t.Failed() {
		t.Fatalf("%s", out)
	}

	t.Run("the printed commands repeat the failure", func(t *testing.T) {
		printed := regexp.MustCompile(`(seed \d+ )violates No Crash(?s:.*?)for shrinking:\n(.*)\n(.*)\n`).FindStringSubmatch(string(out))
		if printed == nil {
			t.Fatalf("no commands follow the violation:\n%s", out)
		}
		for _, command := range []string{printed[2], printed[3] + " --out " + cli.Quote(tmp)} {
			replay := exec.CommandContext(t.Context(), "sh", "-c", command)
			replay.Dir = ".." // a user is rarely in the test's directory
			replay.Env = cmd.Env
			again, err := replay.CombinedOutput()
			if err == nil || !bytes.Contains(again, []byte(printed[1])) || !bytes.Contains(again, []byte("invalid database")) {
				t.Errorf("%s ends with %v:\n%s", command, err, again)
			}
		}
	})
}
