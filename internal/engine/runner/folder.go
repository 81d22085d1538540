package runner

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/input/strictjson"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
)

// The files that only the directory of a failing plan has; see hunt.Contents.
const (
	planName     = "plan.json"
	timelineName = "timeline.txt"
)

// planKiBMax allows thousands of steps.
const planKiBMax = 1024

// Record holds the fields of plan.json that follow those of the plan.
type Record struct {
	// Property and Hash are those of the saved run. Hash has 16 hexadecimal digits.
	Property engine.Property `json:"property,omitempty"`
	Hash     string          `json:"hash,omitempty"`
	Code     *hunt.Code      `json:"code,omitempty"`
}

// Recorded converts a record for package hunt.
func (r Record) Recorded() *hunt.Recorded {
	recorded := &hunt.Recorded{TraceHash: r.Hash, Property: string(r.Property), Code: hunt.Code{Commit: "unknown"}}
	if r.Code != nil {
		recorded.Code = *r.Code
	}
	return recorded
}

// Save writes the directory of a failing run, and returns its name, or "" if the plan could not be written. The name is
// dir, unless dir holds anything but the same run: the user may have edited an earlier plan, and only unchanged source
// repeats an earlier timeline.
func (r *Run) Save(dir string) (string, error) {
	code, hash := hunt.ThisCode(), fmt.Sprintf("%016x", r.Hash)
	plan, _ := json.Marshal(r.Plan) // both have only numbers and strings
	record, _ := json.Marshal(Record{r.Property, hash, &code})
	var text bytes.Buffer
	if err := json.Indent(&text, fmt.Appendf(nil, "%s,%s\n", plan[:len(plan)-1], record[1:]), "", "  "); err != nil {
		return "", err
	}
	earlier, _ := os.ReadFile(filepath.Join(dir, planName))
	if !r.Exact || !bytes.Equal(earlier, text.Bytes()) {
		var err error
		dir, err = cli.NewDir(dir)
		if err != nil {
			return "", err
		}
	}

	writePlan := func(w io.Writer) error {
		_, err := text.WriteTo(w)
		return err
	}
	writeTimeline := func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s: %s\n%s\n\n%s", r.Property, r.Plan.Meaning(r.Property), r.Detail, r.Timeline)
		return err
	}
	out := r.Outcome()
	out.WriteFolder(dir, &hunt.Contents{
		Record: hunt.File{Name: planName, About: "the seed, code version and steps, for simrun replay", Write: writePlan},
		Others: []hunt.File{
			{Name: timelineName, About: "the violation, the faults and the machines' logs", Write: writeTimeline},
			hunt.ReportFile(func(w io.Writer) error { return r.WriteReport(w, out.Repeat()) }),
		},
		Sections: []hunt.Section{{Title: "Planned steps", Text: strings.Join(r.StepLines(), "\n")}},
		Code:     code,
	})
	if len(out.NotWritten) > 0 {
		return out.Folder, errors.New(strings.Join(out.NotWritten, "; "))
	}
	return out.Folder, nil
}

// StepLines describes the steps of the run's plan, one per line.
func (r *Run) StepLines() []string {
	var lines []string
	_, steps := r.Plan.Schedule()
	for _, s := range steps {
		lines = append(lines, fmt.Sprintf("at %v: %s", s.At, r.Plan.Describe(s)))
	}
	return lines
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
