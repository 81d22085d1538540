package hunt

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

func TestNondeterministicRunIsKept(t *testing.T) {
	dir := t.TempDir()
	var runs uint64
	flaky := func(o *sim.Options) *sim.Result {
		r := toy(failing(3))(o)
		runs++
		r.TraceHash += runs
		return r
	}
	first := mustRun(t, Options{Base: 3, Seeds: 1, Jobs: 1, Dir: dir, simulate: flaky}).Failed[0]
	for range 2 { // The second reproducible failure replaces the first.
		next := mustRun(t, Options{Base: 3, Seeds: 1, Dir: dir, simulate: toy(failing(3))}).Failed[0]
		if want := first.Folder + ".2"; next.Folder != want {
			t.Errorf("the next failure is in %s, want %s", next.Folder, want)
		}
	}
	if r, err := ReadRepro(first.Folder); err != nil || r.Verdict != nondeterminism {
		t.Errorf("the nondeterministic run was replaced (%v)", err)
	}
}

func TestForeignFilesAreKept(t *testing.T) {
	run := func() *sim.Options {
		return &sim.Options{Seed: 1, Source: choice.NewRecording(1), Workload: func() sim.Workload { return theirs{1} }}
	}
	for _, file := range []string{reproName, summaryName, historyName, ReportName, traceName, originName} {
		dir := t.TempDir()
		name := filepath.Join(dir, file)
		if err := os.WriteFile(name, []byte("{}"), 0o644); err != nil {
			t.Fatal(err)
		}
		out := OutcomeOf(sim.Run(run()), "")
		WriteArtifacts(out, run(), dir)
		out.WriteOrigin(Origin{})
		if got, err := os.ReadFile(name); string(got) != "{}" || len(out.NotWritten) == 0 {
			t.Errorf("%s holds %.20q (%v); not written: %q", file, got, err, out.NotWritten)
		}
	}
}

func TestCheckDirKeepsDanglingLink(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(dir, "out")
	if err := os.Symlink(filepath.Join(dir, "unmounted", "out"), link); err != nil {
		t.Skip(err)
	}
	if err := CheckDir(link); err == nil {
		t.Error("CheckDir accepted a dangling link")
	}
	if _, err := os.Lstat(link); err != nil {
		t.Errorf("CheckDir removed the link: %v", err)
	}
}
