package hunt

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// A directory has an origin only if it is complete and holds the run that the origin describes.
func TestOrigin(t *testing.T) {
	run := func() *sim.Options {
		return &sim.Options{Seed: 1, Source: choice.NewRecording(1), Workload: func() sim.Workload { return theirs{1} }}
	}
	write := func(dir string, from Origin) (notWritten []string) {
		out := OutcomeOf(sim.Run(run()), "")
		WriteArtifacts(out, run(), dir)
		out.WriteOrigin(from)
		return out.NotWritten
	}
	// A folder with something in it can be neither removed nor replaced by a file, not even by root.
	block := func(name string) {
		if err := os.MkdirAll(filepath.Join(name, "taken"), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	dir, from := t.TempDir(), Origin{TraceHash: "0123456789abcdef", Attempts: 7}
	notWritten := write(dir, from)
	if got, ok := ReadOrigin(dir); !ok || got != from || len(notWritten) > 0 {
		t.Fatalf("the origin is %+v, want %+v; not written: %q", got, from, notWritten)
	}

	block(filepath.Join(dir, traceName+".part"))
	notWritten = write(dir, from)
	if _, ok := ReadOrigin(dir); ok || len(notWritten) != 1 {
		t.Errorf("without the trace: has an origin: %v; not written: %q", ok, notWritten)
	}

	dir = t.TempDir()
	block(filepath.Join(dir, originName))
	if notWritten = write(dir, from); len(notWritten) != 1 || exists(filepath.Join(dir, reproName)) {
		t.Errorf("a run was written beside an origin that cannot be removed; not written: %q", notWritten)
	}
}
