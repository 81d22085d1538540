package runner

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/cli/output"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/input/strictjson"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
)

// The files of a failure directory.
const (
	planName     = "plan.json"
	TimelineName = "timeline.txt"
	ReportName   = "report.html" // see Run.WriteReport
)

// planKiBMax allows thousands of steps.
const planKiBMax = 1024

// Record holds the fields of plan.json that follow those of the plan.
type Record struct {
	// Property and Hash are those of the saved run. Hash has 16 hexadecimal digits.
	Property engine.Property `json:"property,omitempty"`
	Hash     string          `json:"hash,omitempty"`
	Code     *campaign.Code  `json:"code,omitempty"`
}

// Save writes a run's plan and timeline to a directory, and returns its name. That is dir, unless dir holds anything
// but the same run.
func (r *Run) Save(dir string) (string, error) {
	code, hash := campaign.ThisCode(), fmt.Sprintf("%016x", r.Hash)
	plan, _ := json.Marshal(r.Plan) // both have only numbers and strings
	record, _ := json.Marshal(Record{r.Property, hash, &code})
	var text bytes.Buffer
	if err := json.Indent(&text, fmt.Appendf(nil, "%s,%s\n", plan[:len(plan)-1], record[1:]), "", "  "); err != nil {
		return "", err
	}
	if earlier, _ := os.ReadFile(filepath.Join(dir, planName)); r.Exact && bytes.Equal(earlier, text.Bytes()) {
		return dir, nil
	}
	dir, err := output.NewDir(dir)
	if err != nil {
		return "", err
	}
	timeline := fmt.Appendf(nil, "%s: %s\n%s\n\n%s", r.Property, r.Plan.Meaning(r.Property), r.Detail, r.Timeline)
	return dir, errors.Join(os.WriteFile(filepath.Join(dir, planName), text.Bytes(), 0o644),
		os.WriteFile(filepath.Join(dir, TimelineName), timeline, 0o644))
}

// SaveDisks runs a plan again, and moves the machines' directories, as they are at its end, to engine.MachinesName in an
// existing directory. It returns that path.
func (r *Runner) SaveDisks(ctx context.Context, p engine.Plan, dir string) (string, error) {
	saved, err := filepath.Abs(filepath.Join(dir, engine.MachinesName))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(saved); err == nil { // Save has found the same run there
		return saved, nil
	}

	// Within dir, the files need no copy, which would fill the holes of sparse ones.
	err = errors.New("the run has not started")
	r.runBelow(ctx, p, filepath.Dir(saved), func(scratch string) {
		err = ctx.Err()
		if err == nil {
			err = os.Rename(filepath.Join(scratch, engine.MachinesName), saved)
		}
	})
	return saved, err
}

// Load reads and validates plan.json, given the file or its directory. Saved is a struct that embeds a plan and a Record.
func Load[Saved any, P interface {
	*Saved
	engine.Plan
}](name string) (*Saved, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		name = filepath.Join(name, planName)
	}
	text, err := textfile.Read(name, planKiBMax)
	if err != nil {
		return nil, err
	}
	saved := new(Saved)
	if err = strictjson.Unmarshal(text, saved); err == nil {
		err = P(saved).Check()
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid plan: %w", name, err)
	}
	return saved, nil
}

// Sniff reports whether name is a plan or the directory of one, and whether that plan runs a test of package progsim.
// A file named plan.json counts even if it is malformed, so that Load can explain what is wrong.
func Sniff(name string) (isPlan, ofTest bool) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		name = filepath.Join(name, planName)
	}
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return false, false
	}
	var fields struct {
		Duration json.RawMessage `json:"duration"`
		Package  json.RawMessage `json:"package"`
	}
	if text, err := textfile.Read(name, planKiBMax); err == nil {
		_ = strictjson.Peek(text, &fields) // other files have neither field
	}
	return fields.Duration != nil || filepath.Base(name) == planName, fields.Package != nil
}
