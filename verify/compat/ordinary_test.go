package compat

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

var updateOutcomes = flag.Bool("update-outcomes", false, "run TestOrdinaryTypes on the previous release too, and rewrite its table")

const (
	ordinaryDir   = "testdata/ordinary"
	outcomesFile  = ordinaryDir + "/outcomes.md"
	outcomesTitle = "# Ordinary types and edits\n\nWhat the library makes of the [rows](rows.go) of this program. An empty cell " +
		"repeats the one to its left.\n`SEAWORTHY_SLOW=1 go test ./verify/compat -run Ordinary -update-outcomes` " +
		"writes this file.\n\n| row | previous release | current |\n|---|---|---|\n"
)

// runOrdinary returns the lines of the program, built against the library in a directory.
func runOrdinary(t *testing.T, library string) []string {
	dir := t.TempDir()
	must(0, os.CopyFS(dir, os.DirFS(ordinaryDir)))

	var output []byte
	for _, args := range [][]string{
		{"mod", "edit", "-replace", "github.com/seaworthy-raft/seaworthy=" + must(filepath.Abs(library))},
		{"run", "-mod=mod", "."},
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		cmd.Stderr = t.Output()
		var err error
		if output, err = cmd.Output(); err != nil {
			t.Fatalf("go %s: %v", args[0], err)
		}
	}
	return strings.Split(strings.TrimSpace(string(output)), "\n")
}

// Types from common libraries, and the usual edits to them, fare as the table says. Each difference from the last release
// belongs in the changelog.
func TestOrdinaryTypes(t *testing.T) {
	testsize.Slow(t)
	current := runOrdinary(t, "../..")
	if *updateOutcomes {
		writeOutcomes(t, current)
	}

	table := strings.TrimPrefix(string(must(os.ReadFile(outcomesFile))), outcomesTitle)
	var want []string
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(line, "|\n"), "|")
		outcome := ""
		for _, cell := range cells[1:] {
			outcome = cmp.Or(strings.Trim(cell, " `"), outcome)
		}
		want = append(want, strings.TrimSpace(cells[0])+"\t"+outcome)
	}

	if len(current) != len(want) {
		t.Fatalf("the program has %d rows, and the table %d", len(current), len(want))
	}
	for i := range want {
		if current[i] != want[i] {
			t.Errorf("got  %s\nwant %s", current[i], want[i])
		}
	}
}

func writeOutcomes(t *testing.T, current []string) {
	releases := must(gocmd.Releases("../.."))
	library := t.TempDir()
	must(0, os.CopyFS(library, must(gocmd.CommitFiles(t.Context(), ".", releases[len(releases)-1].Commit))))
	previous := runOrdinary(t, library)

	table := []byte(outcomesTitle)
	for i := range current {
		name, now, _ := strings.Cut(current[i], "\t")
		_, before, _ := strings.Cut(previous[i], "\t")
		table = fmt.Appendf(table, "| %s | `%s` |", name, before)
		if now != before {
			table = fmt.Appendf(table, " `%s`", now)
		}
		table = append(table, " |\n"...)
	}
	must(0, os.WriteFile(outcomesFile, table, 0o644))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
