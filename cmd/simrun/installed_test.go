package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A binary that runs outside the checkout, and is not in PATH, prints a replay command that works there.
func TestInstalledBinary(t *testing.T) {
	testsize.VerySlow(t)
	if runtime.GOOS == "windows" {
		t.Skip("the printed command is run in a Unix shell")
	}
	dir := t.TempDir()
	binary := filepath.Join(dir, "go bin", "simrun")
	if out, err := exec.Command("go", "build", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	execute := func(wantCode int, name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != wantCode {
			t.Fatalf("%v: %v, want exit code %d\n%s", cmd.Args, err, wantCode, out)
		}
		return string(out)
	}
	out := execute(3, binary, "run", "--scenario", write(t, filepath.Join(dir, "s.json"), hopeless))
	replay := regexp.MustCompile(`(?m)^.* replay simrun-out/seed-1$`).FindString(out)
	if replay == "" {
		t.Fatalf("no replay command in the output:\n%s", out)
	}
	execute(3, "sh", "-c", replay)

	version := strings.TrimSpace(strings.TrimPrefix(execute(0, binary, "--version"), "simrun version "))
	for _, name := range []string{"summary.txt", "report.html"} {
		data, err := os.ReadFile(filepath.Join(dir, "simrun-out", "seed-1", name))
		if err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(string(data), "&#43;", "+")
		if !strings.Contains(text, "seaworthy "+version) {
			t.Errorf("%s does not record the version %s", name, version)
		}
		if strings.Contains(text, "go run") {
			t.Errorf("%s has a command that needs a checkout", name)
		}
	}
}
