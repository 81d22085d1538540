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
		Use:   "fate FOLDER|SEED",
		Short: "Find out when a failing run could no longer be saved",
		Long: fmt.Sprintf(`fate follows a failing run for a while, and then lets other things happen, %d times
from each place. Early on most of these runs go well; after some decision most of
them fail as the given one did. That decision is where to look. It is added to
report.html, and kept in the folder.

After a fix, run fate on that folder again: it repeats the runs that failed near
the given one, and says what it is worth if none does now. If one does, the exit
code is 1.`, fate.Tries),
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
					line.show(fmt.Sprintf("%d places tried", places))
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
				return p.tellFate(s, out, fateOf(out.Result, found))
			case fix != nil:
				return internal(p.tellFix(fix))
			}
			p.code = campaign.ExitInterrupted
			_, err = fmt.Fprintln(p.stderr, "simrun: interrupted before anything was found")
			return internal(err)
		},
	}
	cmd.Flags().StringVar(&focus, "focus", "", "`features`, as in the hunt that found the seed")
	return cmd
}

// tellFate prints a fate, and keeps it in the folder of the run, if that was repeated exactly.
func (p *program) tellFate(s *campaign.Single, failed *campaign.SingleOutcome, l *fateLine) error {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: from each of these decisions on, %d runs went their own ways\n decision  failed all the same\n", l.Property, l.Tries)
	for _, place := range l.Places {
		fmt.Fprintf(&text, "%9d  %2d  %s\n", place.Decisions, place.Failed, strings.Repeat("#", place.Failed))
	}
	fmt.Fprintln(&text, l.sentence())
	if l.Decision >= 0 {
		fmt.Fprintf(&text, "  %s\n", failed.Watch(l.Step+20))
	}
	var notKept error // what took so long to find is printed all the same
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

func (p *program) tellFix(f *fate.Fix) error {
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
		return p.print("The run no longer fails. No other run near it ever did, so these say nothing: hunt again.\n")
	}
	text := fmt.Sprintf("The run no longer fails. Of %d runs near it, %d failed before, and %d do now.\n", f.Runs, f.Before, f.Now)
	if f.Now == 0 {
		text += fmt.Sprintf("A bug that struck in one of %d such runs would have been seen, with a confidence of 95 %%.\n"+
			"A change that only leads these runs elsewhere looks the same: hunt again too.\n", fate.OneIn)
	}
	return p.print(text)
}

// fateName is the file in the folder of a run that has its fateLine.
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

// keptFate returns the fate in the folder of a run; nil if there is none, or that of another run.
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

// fateLine is the result as JSON.
type fateLine struct {
	Type     string       `json:"type"`
	Property string       `json:"property"`
	Tries    int          `json:"tries"`
	Places   []fate.Place `json:"places"`
	// Decision is the one with which the run was lost, or -1 if all runs fail that were tried, and Value what it was, of so many Alternatives.
	Decision     int    `json:"decision"`
	Stream       string `json:"stream"`
	Value        int    `json:"value"`
	Alternatives int    `json:"alternatives"`
	Step         uint64 `json:"step"`
	AtNanos      uint64 `json:"at_nanos"`
	TraceHash    string `json:"trace_hash,omitempty"` // of a run in a folder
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
		return "All runs of this scenario that were tried fail, so no decision stands out. simrun shrink shows which are needed."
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
	how := "The run was lost"
	if 3*rise < l.Tries {
		how = "The run was lost bit by bit, most of all"
	}
	return fmt.Sprintf("%s with decision %d: %s was %d of %d, at %d.%06d s, in step %d.",
		how, l.Decision, l.Stream, l.Value, l.Alternatives, l.AtNanos/1e9, l.AtNanos%1e9/1e3, l.Step)
}

// shown returns the fate as the page shows it.
func (l *fateLine) shown() *report.Fate {
	f := &report.Fate{Sentence: l.sentence(), Step: l.Step, Tries: l.Tries}
	for _, p := range l.Places {
		f.Places = append(f.Places, struct{ Decisions, Failed int }(p))
	}
	return f
}
