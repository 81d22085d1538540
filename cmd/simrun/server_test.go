package main

import (
	"strings"
	"testing"
)

func TestServerCommandsSayThatTheyNeedGo(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for _, command := range []string{"hunt", "run", "test"} {
		var stdout, stderr strings.Builder
		t.Chdir(t.TempDir())
		if code := run([]string{"server", command}, &stdout, &stderr); code != 2 || !strings.Contains(stderr.String(), "install") {
			t.Errorf("server %s exits with %d, and prints %q", command, code, &stderr)
		}
	}
}
