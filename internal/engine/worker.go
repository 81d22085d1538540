package engine

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

// The environment variables of a worker.
const (
	// ScratchVariable names an empty directory for the run's real files. Package runner always sets it.
	ScratchVariable = "SEAWORTHY_SIMULATION_SCRATCH"
	// TraceVariable adds every write to the network to the timeline, but not to its hash.
	TraceVariable = "SEAWORTHY_SIMULATION_TRACE"
)

// StableScratch is the value of ScratchVariable where a worker can inherit the directory as its descriptor 3. That name,
// unlike the real one, is the same in every run.
const StableScratch = "/proc/self/fd/3"

// TemporaryName is the directory within the scratch directory that serves as TMPDIR.
const TemporaryName = ".tmp"

// MachinesName is the directory within the scratch directory that holds those of a program's machines.
const MachinesName = "machines"

// Serve does the work of a worker process, and exits. It decodes standard input into p, and calls run, which must write
// the timeline to standard output. The result follows as one line of JSON.
func Serve(p Plan, run func() Result) {
	err := json.NewDecoder(os.Stdin).Decode(p)
	if err == nil {
		err = cmp.Or(p.Check(), enterScratch())
	}
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "simulation worker:", err)
		os.Exit(2)
	}
	os.Exit(0)
}

// enterScratch makes the scratch directory the current one, with a link to the testdata of the previous one. Its real
// name differs between runs, so a program must not see it: os.Getwd prefers PWD where that is valid.
func enterScratch() error {
	dir := os.Getenv(ScratchVariable)
	if dir == "" {
		return nil
	}
	testdata, err := filepath.Abs("testdata")
	if err != nil {
		return err
	}
	if err := cmp.Or(os.Chdir(dir), os.Setenv(ScratchVariable, ".")); err != nil {
		return err
	}
	if _, err := os.Stat(testdata); err == nil {
		if err := os.Symlink(testdata, "testdata"); err != nil {
			return err
		}
	}

	if dir == StableScratch {
		return os.Setenv("PWD", dir)
	}
	return cmp.Or(os.MkdirAll(TemporaryName, 0o700), os.Setenv("TMPDIR", TemporaryName))
}

// traced adds the effect of TraceVariable to a tap, which may be nil.
func (w *World) traced(tap streams.Tap) streams.Tap {
	if os.Getenv(TraceVariable) == "" {
		return tap
	}
	return func(c *streams.Conn, b []byte) (int, func()) {
		kernel.Outside(func() {
			_, _ = w.timeline.Write(w.line("net", fmt.Sprintf("%v to %v at %d ns: %q", c.LocalAddr(), c.RemoteAddr(), w.Now(), b)))
		})
		if tap == nil {
			return 0, nil
		}
		return tap(c, b)
	}
}
