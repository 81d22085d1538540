package campaign

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/cli/output"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// SmallName is the name of the subdirectory, within a failing run's directory, that holds the shrunk run.
const SmallName = "small"

// originName is the file that holds a shrunk run's Origin. It is removed first and written last, so a directory that
// has it is complete.
const originName = "origin.json"

// Origin identifies the run from which a shrunk run was derived.
type Origin struct {
	TraceHash string `json:"trace_hash"` // of the original run
	Attempts  int    `json:"attempts"`   // how many runs the shrinker was allowed
}

// WriteSmall is like WriteArtifacts, for a shrunk run. It also writes the run's Origin, but only if all other files
// were written.
func WriteSmall(small *Outcome, again *sim.Options, dir string, from Origin) {
	if err := writeSmall(small, again, dir, from); err != nil {
		small.NotWritten = append(small.NotWritten, originName+": "+err.Error())
	}
}

// writeSmall returns only errors that concern the origin file.
func writeSmall(small *Outcome, again *sim.Options, dir string, from Origin) error {
	if err := output.CheckRunDir(dir); err != nil {
		return err
	}
	name := filepath.Join(dir, originName)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) { // It describes the previous run.
		return err
	}
	WriteArtifacts(small, again, dir)
	if len(small.NotWritten) > 0 {
		return nil
	}
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return os.WriteFile(name, append(text, '\n'), 0o644)
}

// ReadOrigin returns the Origin of the shrunk run in dir. It returns false unless WriteSmall completed there.
func ReadOrigin(dir string) (Origin, bool) {
	const kibMax = 64 // It has two short fields.
	var from Origin
	text, err := textfile.Read(filepath.Join(dir, originName), kibMax)
	if err != nil || json.Unmarshal(text, &from) != nil {
		return Origin{}, false
	}
	return from, true
}
