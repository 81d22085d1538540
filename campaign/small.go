package campaign

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/output"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// SmallName is the folder of a smaller run that fails in the same way, in that of the run that it came from.
const SmallName = "small"

// originName is the file with the Origin of a small run. It goes first and comes last, so a folder that has it is whole.
const originName = "origin.json"

// Origin says where a small run comes from.
type Origin struct {
	TraceHash string `json:"trace_hash"` // of the run that was made smaller
	Attempts  int    `json:"attempts"`   // how many runs the shrinker was allowed
}

// WriteSmall is WriteArtifacts for a small run. If all files could be written, and only then, the folder gets its origin.
func WriteSmall(small *Outcome, again *sim.Options, dir string, from Origin) {
	if err := writeSmall(small, again, dir, from); err != nil {
		small.NotWritten = append(small.NotWritten, originName+": "+err.Error())
	}
}

// writeSmall returns only what has gone wrong with the origin.
func writeSmall(small *Outcome, again *sim.Options, dir string, from Origin) error {
	if err := output.CheckRunDir(dir); err != nil {
		return err
	}
	name := filepath.Join(dir, originName)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) { // it would vouch for another run
		return err
	}
	if WriteArtifacts(small, again, dir); len(small.NotWritten) > 0 {
		return nil
	}
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return os.WriteFile(name, append(text, '\n'), 0o644)
}

// ReadOrigin returns where the small run in a folder comes from, or false if WriteSmall has not finished there.
func ReadOrigin(dir string) (Origin, bool) {
	var from Origin
	text, err := os.ReadFile(filepath.Join(dir, originName))
	if err != nil || json.Unmarshal(text, &from) != nil {
		return Origin{}, false
	}
	return from, true
}
