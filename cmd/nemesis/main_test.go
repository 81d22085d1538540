package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Usage errors are reported before anything is started.
func TestUsage(t *testing.T) {
	for _, c := range []struct {
		args, says string
		code       int
	}{
		{"--list", "kill-most", 0},
		{"--help", "--seed 7", 0},
		{"--version", "nemesis version devel", 0},
		{"--rate 0", "must be more than zero", exitUsage},
		{"--kvd none --faults storm", `no fault "storm"`, exitUsage},
		{"--kvd none --engine lsm", `no engine "lsm"`, exitUsage},
		{"--kvd -", "--kvd cannot be standard input", exitUsage},
		{"now", `unknown command "now"`, exitUsage},
	} {
		var out bytes.Buffer
		args := append(strings.Fields(c.args), "--out", t.TempDir())
		if code := run(args, &out, &out); code != c.code || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.says, out.String())
		}
	}
}

// failingRun runs nemesis with a kvd that cannot be started, and returns its output.
func failingRun(t *testing.T, out string) string {
	t.Helper()
	var output bytes.Buffer
	args := []string{"--seed", "7", "--faults", "kill", "--kvd", "./no such kvd", "--engine", "bbolt", "--out", out}
	if code := run(args, &output, &output); code != exitFailed {
		t.Fatalf("exit code %d, want %d:\n%s", code, exitFailed, &output)
	}
	return output.String()
}

func TestFailureRecordsVersionAndCommand(t *testing.T) {
	out := t.TempDir()
	const repeat = "go run ./cmd/nemesis --seed 7 --for 2m0s --replicas 3 --rate 300 " +
		"--faults kill --kvd './no such kvd' --engine bbolt\n"
	if output := failingRun(t, out); !strings.Contains(output, repeat) {
		t.Errorf("the output lacks %q:\n%s", repeat, output)
	}
	story, err := os.ReadFile(filepath.Join(out, "seed-7", "story.txt"))
	if want := "nemesis version devel\n" + repeat; err != nil || !strings.HasPrefix(string(story), want) {
		t.Errorf("story.txt is %q (%v), want the prefix %q", story, err, want)
	}
}

func TestEarlierFailureIsKept(t *testing.T) {
	out := t.TempDir()
	failingRun(t, out)
	evidence := filepath.Join(out, "seed-7", "notes.txt")
	if err := os.WriteFile(evidence, []byte("stale read"), 0o644); err != nil {
		t.Fatal(err)
	}
	if output, want := failingRun(t, out), filepath.Join(out, "seed-7.2"); !strings.Contains(output, want) {
		t.Errorf("the second failure is not in %s:\n%s", want, output)
	}
	// A run that does not start removes its own directory, and no other.
	var output bytes.Buffer
	args := []string{"--seed", "7", "--faults", "storm", "--kvd", "none", "--out", out}
	if code := run(args, &output, &output); code != exitUsage {
		t.Fatalf("exit code %d, want %d:\n%s", code, exitUsage, &output)
	}
	if dirs, err := os.ReadDir(out); err != nil || len(dirs) != 2 {
		t.Errorf("the output directory has %v (%v), want the two failures", dirs, err)
	}
	if _, err := os.Stat(evidence); err != nil {
		t.Errorf("the first failure was removed: %v", err)
	}
}
