package worker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

func TestErrorBranchesAreCounted(t *testing.T) {
	root := t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "p"), 0o700))
	must(t, os.WriteFile(filepath.Join(root, "p", "p.go"), []byte(`package p
func f() {
	if err != nil {}
	if p != nil {}
	if err == nil {}
	switch {
	case ok && (s.dataErr != nil):
	}
	if failed != nil || done {}
}
`), 0o600))

	var e ErrorBranches
	e.Note(&runner.Run{Result: plan.Result{Coverage: "p/p.go=03 p/q.go=ff"}})
	e.Note(&runner.Run{Result: plan.Result{Coverage: "p/p.go=10"}})
	var missed strings.Builder
	got, err := e.reportPackage(&missed, root, "p")
	must(t, err)
	if got != (tally{taken: 2, all: 3}) || missed.String() != "  p/p.go:7: case ok && (s.dataErr != nil)\n" {
		t.Errorf("%v, with the misses\n%s", got, &missed)
	}
}
