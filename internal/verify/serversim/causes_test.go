package serversim

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A message that was reworded would silently need no cause.
func TestRepairsMatchWhatTheProductLogs(t *testing.T) {
	var source []byte
	for _, pattern := range []string{"core", "server", "server/*", "server/internal/*", "internal/journal"} {
		names, _ := filepath.Glob("../../../" + pattern + "/*.go") // the patterns are valid
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(name, "_test.go") {
				source = append(source, text...)
			}
		}
	}

	for _, r := range repairs {
		if !bytes.Contains(source, []byte(`"`+r.message)) {
			t.Errorf("no message begins with %q", r.message)
		}
	}
}
