//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// A second open of a named pipe would wait forever for another writer.
func TestNamedPipeIsOpenedOnce(t *testing.T) {
	for _, command := range []string{"replay", "shrink", "report", "fate"} {
		for _, text := range []string{"", "not JSON", `{"duration": 1}`, `{"seaworthy_script": 1}`} {
			pipe := filepath.Join(t.TempDir(), "pipe")
			if err := syscall.Mkfifo(pipe, 0o600); err != nil {
				t.Fatal(err)
			}
			go func() { _ = os.WriteFile(pipe, []byte(text), 0o600) }() // the command reports a failure

			var out strings.Builder
			code := run([]string{command, pipe}, &out, &out)
			if code != hunt.ExitUsage || !strings.Contains(out.String(), "only a repro.json can come from a pipe") {
				t.Errorf("%s of %q: exit code %d, with %q", command, text, code, &out)
			}
		}
	}
}
