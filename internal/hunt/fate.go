package hunt

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/fate"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/report"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/shrink"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// This file formats and stores the results of package fate, for simrun and simtest.

// RunOf returns the options for the runs that branch off s, whose outcome was out.
func RunOf(s *Single, out *SingleOutcome) sim.Options {
	o := sim.Options{Seed: s.Seed, Focus: out.Focus, Scenario: s.Scenario,
		Workload: s.Workload, Disk: s.Disk, Host: s.Host}
	if r := s.Repro; r != nil {
		o.MaxNanos, o.MaxDecisions = r.MaxNanos, r.MaxDecisions
		if out.Loose {
			o.MaxDecisions = shrink.DecisionsLeft(r.MaxDecisions, r.Tape)
		}
	}
	if out.Loose || (s.Repro != nil && s.Repro.ScenarioGiven) {
		o.Focus, o.Scenario = "", &out.Result.Scenario
	}
	return o
}

// fileName is the file in a run's directory that holds its Line.
const fileName = "fate.json"

// Write writes l to the fate.json in dir.
func (l *FateLine) Write(dir string) error {
	name := filepath.Join(dir, fileName)
	isOwn := func(content []byte) bool { return bytes.HasPrefix(content, []byte(`{"type":"fate"`)) }
	if err := cli.CheckOutputFile(name, "a result of simrun fate", isOwn); err != nil {
		return err
	}
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o644)
}

// KeptFate returns the analysis saved in a run's directory, or nil if there is none or it belongs to another run.
func KeptFate(s *Single) *FateLine {
	if s.Repro == nil {
		return nil
	}
	var l FateLine
	data, err := os.ReadFile(filepath.Join(s.Folder, fileName))
	if err != nil || json.Unmarshal(data, &l) != nil || l.TraceHash != s.Repro.TraceHash {
		return nil
	}
	return &l
}

// FateLine is the JSON result of simrun fate. For a run in a directory, it is also saved there as fate.json.
type FateLine struct {
	Type     string       `json:"type"`     // "fate"
	Property string       `json:"property"` // the violated property
	Tries    int          `json:"tries"`    // the number of runs that branched off at each place
	Places   []fate.Place `json:"places"`   // the places at which runs branched off
	// Decision is the number of the critical decision, or -1 if every run that was tried failed. It chose Value out of
	// Alternatives.
	Decision     int    `json:"decision"`
	Stream       string `json:"stream"` // what the critical decision decided
	Value        int    `json:"value"`
	Alternatives int    `json:"alternatives"`
	Step         uint64 `json:"step"`                 // the step in which it was made
	AtNanos      uint64 `json:"at_nanos"`             // the virtual time at which it was made
	TraceHash    string `json:"trace_hash,omitempty"` // the run's trace hash; set if the run has a directory
}

// FateOf returns the result of analyzing the run failed.
func FateOf(failed *sim.Result, r *fate.Result) *FateLine {
	l := &FateLine{Type: "fate", Property: failed.Failure.Property, Tries: fate.Tries, Places: r.Places, Decision: r.Lost, Step: r.Step, AtNanos: r.Nanos}
	if r.Lost >= 0 {
		d := failed.Tape.At(r.Lost)
		l.Stream, l.Value, l.Alternatives = d.Stream.String(), d.Value, d.Alternatives
	}
	return l
}

func (l *FateLine) sentence() string {
	if l.Decision < 0 {
		return "All runs that were tried with this scenario fail, so no decision stands out. simrun shrink shows which decisions are needed."
	}
	rise := 0
	for _, p := range l.Places {
		switch p.Decisions {
		case l.Decision:
			rise -= p.Failed
		case l.Decision + 1:
			rise += p.Failed
		}
	}
	how := "The failure became likely"
	if 3*rise < l.Tries {
		how = "The failure became likely gradually, with the largest rise"
	}
	return fmt.Sprintf("%s at decision %d: %s drew %d out of %d alternatives, at %d.%06d s, in step %d.",
		how, l.Decision, l.Stream, l.Value, l.Alternatives, l.AtNanos/1e9, l.AtNanos%1e9/1e3, l.Step)
}

// Shown converts the result for report.html.
func (l *FateLine) Shown() *report.Fate {
	f := &report.Fate{Sentence: l.sentence(), Step: l.Step, Tries: l.Tries}
	for _, p := range l.Places {
		f.Places = append(f.Places, struct{ Decisions, Failed int }(p))
	}
	return f
}

// Text returns a table of the branch points, and the conclusion.
func (l *FateLine) Text() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %d runs with different random choices branched off at each of these decisions\n decision  runs that still failed\n", l.Property, l.Tries)
	for _, place := range l.Places {
		fmt.Fprintf(&text, "%9d  %2d  %s\n", place.Decisions, place.Failed, strings.Repeat("#", place.Failed))
	}
	fmt.Fprintln(&text, l.sentence())
	return text.String()
}

// FixText says how much confidence the runs after a fix give.
func FixText(f *fate.Fix) string {
	if f.Runs == 0 {
		return "The run no longer fails. No nearby run failed before either, so they prove nothing: run another hunt.\n"
	}
	text := fmt.Sprintf("The run no longer fails. Of %d nearby runs, %d failed before and %d fail now.\n", f.Runs, f.Before, f.Now)
	if f.Now == 0 {
		text += fmt.Sprintf("With 95 %% confidence, a bug that affects one in %d such runs would have shown.\n"+
			"A change that merely alters the course of these runs looks the same, so run another hunt too.\n", fate.OneIn)
	}
	return text
}
