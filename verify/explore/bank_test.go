package explore

import (
	"encoding/json"
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
)

var bank = flag.String("bank", "", "search the small scopes with each bug in core whose ID matches this `regexp`")

// searchWith builds the checker with a bug of the bank, and returns the result of the first small scope that has a
// violation, or of the last one.
func searchWith(t *testing.T, bug *bugbank.Bug) (r Result, cpuSeconds float64) {
	t.Helper()
	dir := t.TempDir()
	overlay, err := bug.Overlay(dir)
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "small.exe")
	build := exec.Command("go", "build", "-overlay", overlay, "-gcflags=github.com/seaworthy-raft/...=-dwarf=false",
		"-ldflags=-s -w", "-o", program, "./testdata/small")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var complaints strings.Builder
	run := exec.CommandContext(t.Context(), program)
	run.Stderr = &complaints
	out, err := run.Output()
	if complaints.Len() > 0 {
		t.Log(complaints.String())
	}
	if err != nil || strings.Contains(complaints.String(), ErrInternal.Error()) || (bug.Control() && complaints.Len() > 0) {
		t.Fatalf("the search failed: %v", err)
	}
	if err := json.Unmarshal(out, &r); err != nil {
		t.Fatal(err)
	}
	return r, (run.ProcessState.UserTime() + run.ProcessState.SystemTime()).Seconds()
}

func coreBugs(t *testing.T, pattern string) []*bugbank.Bug {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	b, err := bugbank.Open(root, filepath.Join(root, bugbank.Dir))
	if err != nil {
		t.Fatal(err)
	}
	id := regexp.MustCompile("^(" + pattern + ")$")
	return slices.DeleteFunc(b.Bugs, func(b *bugbank.Bug) bool { return !strings.HasPrefix(b.File, "core/") || !id.MatchString(b.ID) })
}

// Figure 8 and the membership bug of 2015 are found by the damage that they do, not by a rule that names them.
func TestFamousBugsAreFoundByTheirConsequences(t *testing.T) {
	testsize.FullOnly(t)
	bugs := coreBugs(t, "B072|S2")
	if len(bugs) != 2 {
		t.Fatalf("the bank has %d of the two bugs", len(bugs))
	}
	for _, bug := range bugs {
		r, _ := searchWith(t, bug)
		if c := r.Counterexample; c == nil || c.Property != "Leader Completeness" {
			t.Errorf("%s: the search ends in scope %s, %s: %+v", bug.ID, r.Scope, r.Outcome, c)
		}
	}
}

// TestBank prints a table of the scopes that find the bugs of -bank. It fails if a control has a violation.
func TestBank(t *testing.T) {
	if *bank == "" {
		t.Skip("without -bank")
	}
	for _, bug := range coreBugs(t, *bank) {
		t.Run(bug.ID, func(t *testing.T) {
			r, cpu := searchWith(t, bug)
			c := r.Counterexample
			if c == nil {
				t.Logf("| %s | not found | | | %.1f |", bug.ID, cpu)
				return
			}
			t.Logf("| %s | %s | %s | %d | %.1f |", bug.ID, r.Scope, c.Property, c.Steps, cpu)
			if bug.Control() {
				t.Errorf("a false alarm:\n%s", c.Script)
			}
		})
	}
}
