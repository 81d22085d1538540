package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/fate"
	"github.com/seaworthy-raft/seaworthy/campaign/report"
	"github.com/seaworthy-raft/seaworthy/campaign/shrink"
	"github.com/seaworthy-raft/seaworthy/sim"
)

func (p *program) fate() *cobra.Command {
	focus := ""
	cmd := &cobra.Command{
		Use:   "fate DIR|SEED",
		Short: "Find the decision that made a failure likely (causality analysis)",
		Long: fmt.Sprintf(`fate replays a failing run up to a branch point and continues from there %d times
with different random choices. It does so for a series of branch points. From
early points most runs pass; after some decision most of them fail in the same
way as the original. That decision is where to start debugging. fate adds it to
report.html and saves it in the run's directory as fate.json.

After a fix, run fate on that directory again. It repeats the runs from the
branch points that had failures, and reports how much confidence they give. The
exit code is 1 if any of them still fails.`, fate.Tries),
		Example: `  simrun fate ` + outDir + `/seed-42`,
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			s, err := targetWith(args[0], focus)
			if err != nil {
				return err
			}
			out, err := repeat(s)
			if err != nil {
				return err
			}
			kept := keptFate(s)
			if out.Result.Tape == nil || out.Result.Failure == nil && (kept == nil || out.Loose) {
				return notFailing(s, args[0])
			}
			ctx, stop := interruptible()
			defer stop()
			line := newStatusLine(p.stderr, p.json)
			o := fate.Options{Run: sim.Options{Seed: s.Seed, Focus: s.Focus}, Progress: func(places int) {
				if line.on {
					line.show(fmt.Sprintf("%d branch points tried", places))
				}
			}}
			if r := s.Repro; r != nil {
				o.Run.MaxNanos, o.Run.MaxDecisions = r.MaxNanos, r.MaxDecisions
				if out.Loose {
					o.Run.MaxDecisions = shrink.DecisionsLeft(r.MaxDecisions, r.Tape)
				}
			}
			if out.Loose || s.Repro != nil && s.Repro.ScenarioGiven {
				o.Run.Focus, o.Run.Scenario = "", &out.Result.Scenario
			}
			var found *fate.Result
			var fix *fate.Fix
			if out.Result.Failure != nil {
				found = fate.Find(ctx, out.Result, o)
			} else {
				fix = fate.TryFix(ctx, s.Repro.Tape, kept.Places, o)
			}
			switch line.clear(); {
			case found != nil:
				return p.printFate(s, out, fateOf(out.Result, found))
			case fix != nil:
				return internal(p.printFix(fix))
			}
			p.code = campaign.ExitInterrupted
			_, err = fmt.Fprintln(p.stderr, "simrun: interrupted before anything was found")
			return internal(err)
		},
	}
	cmd.Flags().StringVar(&focus, "focus", "", "the `features` given to the hunt that found the seed")
	return cmd
}

// printFate prints the result of an analysis. If the run was replayed exactly, it also saves the result in the run's
// directory.
func (p *program) printFate(s *campaign.Single, failed *campaign.SingleOutcome, l *fateLine) error {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %d runs with different random choices branched off at each of these decisions\n decision  runs that still failed\n", l.Property, l.Tries)
	for _, place := range l.Places {
		fmt.Fprintf(&text, "%9d  %2d  %s\n", place.Decisions, place.Failed, strings.Repeat("#", place.Failed))
	}
	fmt.Fprintln(&text, l.sentence())
	if l.Decision >= 0 {
		fmt.Fprintf(&text, "  %s\n", failed.Watch(l.Step+20))
	}
	var notKept error // The analysis is slow, so print its result even if it cannot be saved.
	if s.Repro != nil && s.Folder != "" && failed.Repeated() {
		l.TraceHash = s.Repro.TraceHash
		page := s.ReportName(outDir)
		if notKept = errors.Join(writeFate(s.Folder, l), writePage(s, failed, page)); notKept == nil {
			fmt.Fprintf(&text, "  added to %s\n", page)
		}
	}
	if p.json {
		return internal(errors.Join(campaign.WriteLine(p.stdout, l), notKept))
	}
	return internal(errors.Join(p.print(text.String()), notKept))
}

func (p *program) printFix(f *fate.Fix) error {
	if f.Now > 0 {
		p.code = sim.Safety.ExitCode()
	}
	if p.json {
		return campaign.WriteLine(p.stdout, struct {
			Type string `json:"type"`
			*fate.Fix
		}{"fix", f})
	}
	if f.Runs == 0 {
		return p.print("The run no longer fails. No nearby run failed before either, so they prove nothing: run another hunt.\n")
	}
	text := fmt.Sprintf("The run no longer fails. Of %d nearby runs, %d failed before and %d fail now.\n", f.Runs, f.Before, f.Now)
	if f.Now == 0 {
		text += fmt.Sprintf("With 95 %% confidence, a bug that affects one in %d such runs would have shown.\n"+
			"A change that merely alters the course of these runs looks the same, so run another hunt too.\n", fate.OneIn)
	}
	return p.print(text)
}

// fateName is the file in a run's directory that holds its fateLine.
const fateName = "fate.json"

// writeFate writes l to the fate.json in dir.
func writeFate(dir string, l *fateLine) error {
	name := filepath.Join(dir, fateName)
	if err := checkFateFile(name); err != nil {
		return err
	}
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o644)
}

// keptFate returns the analysis saved in a run's directory, or nil if there is none or it belongs to another run.
func keptFate(s *campaign.Single) *fateLine {
	if s.Repro == nil {
		return nil
	}
	var l fateLine
	data, err := os.ReadFile(filepath.Join(s.Folder, fateName))
	if err != nil || json.Unmarshal(data, &l) != nil || l.TraceHash != s.Repro.TraceHash {
		return nil
	}
	return &l
}

// fateLine is the JSON result of simrun fate.
type fateLine struct {
	Type     string       `json:"type"`
	Property string       `json:"property"`
	Tries    int          `json:"tries"`
	Places   []fate.Place `json:"places"`
	// Decision is the number of the critical decision, or -1 if every run that was tried failed. It chose Value out of
	// Alternatives.
	Decision     int    `json:"decision"`
	Stream       string `json:"stream"`
	Value        int    `json:"value"`
	Alternatives int    `json:"alternatives"`
	Step         uint64 `json:"step"`
	AtNanos      uint64 `json:"at_nanos"`
	TraceHash    string `json:"trace_hash,omitempty"` // set if the run has a directory
}

func fateOf(failed *sim.Result, r *fate.Result) *fateLine {
	l := &fateLine{Type: "fate", Property: failed.Failure.Property, Tries: fate.Tries, Places: r.Places, Decision: r.Lost, Step: r.Step, AtNanos: r.Nanos}
	if r.Lost >= 0 {
		d := failed.Tape.At(r.Lost)
		l.Stream, l.Value, l.Alternatives = d.Stream.String(), d.Value, d.Alternatives
	}
	return l
}

func (l *fateLine) sentence() string {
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

// shown converts the result for report.html.
func (l *fateLine) shown() *report.Fate {
	f := &report.Fate{Sentence: l.sentence(), Step: l.Step, Tries: l.Tries}
	for _, p := range l.Places {
		f.Places = append(f.Places, struct{ Decisions, Failed int }(p))
	}
	return f
}
