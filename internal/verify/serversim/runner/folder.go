package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/output"
	"github.com/seaworthy-raft/seaworthy/internal/strictjson"
	"github.com/seaworthy-raft/seaworthy/internal/textfile"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// The files of a failure directory.
const (
	planName     = "plan.json"
	TimelineName = "timeline.txt"
)

// planKiBMax allows thousands of steps.
const planKiBMax = 1024

// Saved is the content of plan.json.
type Saved struct {
	plan.Plan
	// Property and Hash are those of the saved run. Hash has 16 hexadecimal digits.
	Property plan.Property  `json:"property,omitempty"`
	Hash     string         `json:"hash,omitempty"`
	Code     *campaign.Code `json:"code,omitempty"`
}

// Save writes a run's plan and timeline to a directory, and returns its name. That is dir, unless dir holds anything
// but the same run.
func (r *Run) Save(dir string) (string, error) {
	code, hash := campaign.ThisCode(), fmt.Sprintf("%016x", r.Hash)
	if earlier, err := Load(dir); err == nil && r.Exact && earlier.Hash == hash {
		return dir, nil
	}
	dir, err := output.NewDir(dir)
	if err != nil {
		return "", err
	}
	text, err := json.MarshalIndent(Saved{*r.Plan, r.Property, hash, &code}, "", "  ")
	timeline := fmt.Appendf(nil, "%s: %s\n%s\n\n%s", r.Property, r.Property.Meaning(), r.Detail, r.Timeline)
	return dir, errors.Join(err, os.WriteFile(filepath.Join(dir, planName), append(text, '\n'), 0o644),
		os.WriteFile(filepath.Join(dir, TimelineName), timeline, 0o644))
}

// Load reads and validates a plan, given its file or its directory.
func Load(name string) (*Saved, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		name = filepath.Join(name, planName)
	}
	text, err := textfile.Read(name, planKiBMax)
	if err != nil {
		return nil, err
	}
	var s Saved
	if err = strictjson.Unmarshal(text, &s); err == nil {
		err = s.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid plan: %w", name, err)
	}
	return &s, nil
}
