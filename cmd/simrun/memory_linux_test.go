package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// The most expensive scenario within the limits has as many streams as decisions, and long names for them.
func TestLargestScenarioFitsInMemory(t *testing.T) {
	testsize.VerySlow(t) // the race detector would need far more memory

	var text strings.Builder
	text.WriteString(`{"fault_nanos":1000000000,"decisions":[{"stream":"first","of":1}`)
	for i := range 249_000 {
		fmt.Fprintf(&text, `,{"stream":"%0180x","of":1}`, i)
	}
	text.WriteString("]}")
	file := filepath.Join(t.TempDir(), "scenario.json")
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("sh", "-c", `ulimit -d 409600 && exec "$0" "$@"`, os.Args[0], "run", "--scenario", file, "--out", t.TempDir())
	cmd.Env = append(os.Environ(), asCommand+"=1", "GOGC=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %.500s", err, out)
	}
}
