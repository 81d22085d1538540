package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// originName is the file that says where a small run comes from. It goes first and comes last, so a folder that has it is whole.
const originName = "origin.json"

// origin is the content of that file.
type origin struct {
	TraceHash string `json:"trace_hash"` // of the run that was made smaller
	Attempts  int    `json:"attempts"`
}

// writeSmall writes the folder of a small run, which again repeats.
func writeSmall(small *campaign.Outcome, again *sim.Options, dir string, from origin) {
	name := filepath.Join(dir, originName)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) { // it would vouch for another run
		small.NotWritten = append(small.NotWritten, originName+": "+err.Error())
		return
	}
	if campaign.WriteArtifacts(small, again, dir); len(small.NotWritten) > 0 {
		return
	}
	text, err := json.Marshal(from)
	if err == nil {
		err = os.WriteFile(name, append(text, '\n'), 0o644)
	}
	if err != nil {
		small.NotWritten = append(small.NotWritten, originName+": "+err.Error())
	}
}

// keptSmall returns the run in a folder if it was made of the failed one and still fails, and with how many attempts; otherwise nil.
func keptSmall(dir string, failed *campaign.Outcome) (kept *campaign.SingleOutcome, attempts int) {
	var from origin
	text, err := os.ReadFile(filepath.Join(dir, originName))
	if err != nil || json.Unmarshal(text, &from) != nil || from.TraceHash != failed.Line().TraceHash {
		return nil, 0
	}
	return failsAgain(dir), from.Attempts
}

// failsAgain returns the run in a folder if it fails exactly as it was recorded, and otherwise nil.
func failsAgain(folder string) *campaign.SingleOutcome {
	target, err := campaign.ParseTarget(folder)
	if err != nil {
		return nil
	}
	out, err := failing(target, folder)
	if err != nil || !out.Repeated() {
		return nil
	}
	return out
}
