// Package printed runs the commands that the report of a failed test gives to its user.
package printed

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// command matches the assignments, the flags and the package of a command on a line of its own.
var command = regexp.MustCompile(`(?m)^\s*((?:\w+=\S+ )*)go test (.*) (\S+)$`)

// Repeat runs each command in a report through the shell, with env as its environment. It fails t unless there are at least
// count of them, and each names the package pkg and fails with an output that matches want. The running test binary takes the
// place of go test, so the report must be from that too.
func Repeat(t *testing.T, report string, env []string, pkg string, count int, want string) {
	t.Helper()
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("the commands are for a POSIX shell")
	}

	var seen []string
	for _, match := range command.FindAllStringSubmatch(report, -1) {
		line := strings.TrimSpace(match[0])
		if slices.Contains(seen, line) {
			continue
		}
		seen = append(seen, line)
		if match[3] != pkg {
			t.Errorf("the command does not name %s: %s", pkg, line)
		}

		flags := strings.ReplaceAll(" "+match[2], " -", " -test.")
		cmd := exec.CommandContext(t.Context(), shell, "-c", match[1]+`"$0"`+flags, os.Args[0])
		cmd.Env = env
		out, err := cmd.CombinedOutput()
		if err == nil || !regexp.MustCompile(want).Match(out) {
			t.Errorf("want a failure with %q from %s, got %v:\n%s", want, line, err, out)
		}
	}

	if all := strings.Count(report, "go test -count"); len(seen) < count || all != len(command.FindAllString(report, -1)) {
		t.Errorf("ran %d of the %d commands in this report, want all and at least %d:\n%s", len(seen), all, count, report)
	}
}
