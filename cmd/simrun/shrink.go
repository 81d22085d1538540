package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/shrink"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// shrinkRuns is how many attempts shrink makes unless it is told otherwise.
const shrinkRuns = 10_000

func (p *program) shrink() *cobra.Command {
	dir, runs, focus := "", shrinkRuns, ""
	cmd := &cobra.Command{
		Use:   "shrink FOLDER|SEED",
		Short: "Make a failing run as small as possible",
		Long: `shrink takes away whatever a failing run does not need to fail in the same way:
faults, clients, replicas, time, and one decision after another. It leaves a folder
like that of a failing seed, with a story that is short enough to be read,
and, if at most 1,000 decisions are left, with a scenario.json for simrun run.

The result depends on the number of attempts, and not on the machine. Ctrl-C ends
it early, with the best run so far, which may be one that is there already. The
exit code is that of the failure, then too.`,
		Example: `  simrun shrink ` + outDir + `/seed-42
  simrun shrink 42 --runs 500 --out small`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if runs < 1 {
				return fmt.Errorf("--runs %d: must be at least 1", runs)
			}
			s, err := targetWith(args[0], focus)
			if err != nil {
				return err
			}
			if dir == "" {
				dir = filepath.Join(cmp.Or(s.Folder, filepath.Join(outDir, campaign.SeedFolder(s.Seed))), campaign.SmallName)
			}
			if err := campaign.CheckDir(dir); err != nil { // now, and not after thousands of runs
				return err
			}
			if err := checkShrinkDir(dir, s.Folder); err != nil {
				return err
			}
			out, err := failing(s, args[0])
			if err != nil {
				return err
			}
			if r := s.Repro; r != nil && r.Property != out.Failure.Property {
				fmt.Fprintf(p.stderr, "simrun: recorded was a failure of %s, but now it is %s that fails; this is what the small run will show\n", r.Property, out.Failure.Property)
			}
			ctx, stop := interruptible()
			defer stop()
			small := p.shrinkRun(ctx, out, dir, runs)
			p.code = small.ExitCode
			if p.json {
				return internal(campaign.WriteLine(p.stdout, small.line()))
			}
			err = small.WriteText(p.stdout, styleFor(p.stdout))
			return internal(errors.Join(err, p.print("  "+small.text+"\n")))
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&runs, "runs", runs, "`number` of attempts")
	f.StringVar(&focus, "focus", "", "`features`, as in the hunt that found the seed")
	f.StringVar(&dir, "out", "", "`folder` for the result (default: small, in that of the failing seed)")
	return cmd
}

// targetWith returns the run that an argument names, with the focus of a flag if it is a seed.
func targetWith(word, focus string) (*campaign.Single, error) {
	s, err := campaign.ParseTarget(word)
	switch {
	case err != nil:
		return nil, err
	case s.Repro == nil:
		s.Focus = focus
	case focus != "":
		return nil, fmt.Errorf("--focus %s: a recorded run keeps the focus that it was recorded with", focus)
	}
	return s, nil
}

// repeat repeats a run, to find out more about it.
func repeat(s *campaign.Single) (*campaign.SingleOutcome, error) {
	out, err := s.Run()
	if errors.Is(err, campaign.ErrForeign) {
		err = fmt.Errorf("this is only for runs of the store and the disks that simrun has itself: %w", err)
	}
	return out, err
}

// failing is repeat for a run that has to fail.
func failing(s *campaign.Single, target string) (*campaign.SingleOutcome, error) {
	out, err := repeat(s)
	if err == nil && (out.Result.Failure == nil || out.Result.Tape == nil) {
		return nil, notFailing(s, target)
	}
	return out, err
}

// notFailing returns the error if there is no failure, with the program that may have it.
func notFailing(s *campaign.Single, target string) error {
	if r := s.Repro; r != nil && r.Overlay != campaign.Overlay() && r.Overlay != "" {
		return fmt.Errorf("%s fails only with the bug %s; in a checkout, build it in with\n"+
			"  go run ./cmd/bugbank build %s\nand use the program that this makes",
			target, r.Overlay, r.Overlay)
	}
	return fmt.Errorf("%s does not fail", target)
}

// smallRun is what has come of making a run smaller.
type smallRun struct {
	*campaign.Outcome
	text        string // how small it is, in a line
	interrupted bool
}

func (s *smallRun) line() campaign.SeedLine {
	l := s.Line()
	l.Interrupted = s.interrupted
	return l
}

// shrinkRun makes a failed run smaller, and writes the folder of what comes out.
func (p *program) shrinkRun(ctx context.Context, failed *campaign.SingleOutcome, dir string, runs int) *smallRun {
	o := shrink.Options{Run: sim.Options{Seed: failed.Seed}, Runs: runs, Workers: runtime.GOMAXPROCS(0)}
	if r := failed.Repro; r != nil { // a fuzzer's run has limits
		o.Run.MaxNanos, o.Run.MaxDecisions = r.MaxNanos, shrink.DecisionsLeft(r.MaxDecisions, r.Tape)
	}
	made := 0
	line := newStatusLine(p.stderr, p.json)
	o.Progress = func(attempts int, best *sim.Result) {
		if made = attempts; line.on {
			line.show(fmt.Sprintf("%d/%d attempts: %s, %d steps; Ctrl-C ends it with that", attempts, runs, shrink.SizeText(best), best.Steps))
		}
	}
	small := shrink.Run(ctx, failed.Result, o)
	line.clear()
	out := &smallRun{Outcome: campaign.OutcomeOf(small, ""), interrupted: ctx.Err() != nil}
	if out.interrupted {
		runs, out.text = made, fmt.Sprintf("; interrupted after %d attempts, and more may make it smaller", made)
		if kept, _ := keptSmall(dir, failed.Outcome); kept != nil && shrink.Bulk(kept.Result) <= shrink.Bulk(small) {
			out.Outcome, out.text = kept.Outcome, "as before"+out.text
			return out
		}
	}
	campaign.WriteSmall(out.Outcome, o.Again(small), dir, campaign.Origin{TraceHash: failed.Line().TraceHash, Attempts: runs})
	before, after := failed.Result, small
	out.text = fmt.Sprintf("%s, of %d; %d steps, of %d; %.1f s, of %.1f%s", shrink.SizeText(after), before.Tape.Faults(), after.Steps, before.Steps,
		float64(after.SimulatedNanos)/1e9, float64(before.SimulatedNanos)/1e9, out.text)
	return out
}

func (p *program) print(text string) error {
	_, err := io.WriteString(p.stdout, text)
	return err
}

const (
	// smallerRuns is how many attempts a hunt makes for each kind of failure unless it is told otherwise, and smallerKinds for how many kinds at most.
	smallerRuns  = 1000
	smallerKinds = 3
)

func (p *program) shrinkFlag(cmd *cobra.Command) {
	cmd.Flags().IntVar(&p.attempts, "shrink", smallerRuns, "make one run of each kind of failure smaller, with so many `attempts`; 0: none")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if p.attempts < 0 {
			return fmt.Errorf("--shrink %d: must not be negative", p.attempts)
		}
		return nil
	}
}

// smaller makes one run of each kind of failure smaller. What cannot be repeated stays as it is.
func (p *program) smaller(ctx context.Context, s *campaign.Summary) error {
	done := map[string]bool{}
	for _, failed := range s.Failed {
		kind := failed.Fingerprint()
		if p.attempts == 0 {
			return nil
		}
		if failed.Folder == "" || done[kind] {
			continue
		}
		if done[kind] = true; len(done) > smallerKinds || ctx.Err() != nil {
			fmt.Fprintf(p.stderr, "simrun: seed %d fails in a way of its own; to make it smaller: %sshrink %s\n",
				failed.Seed, campaign.SimrunCommand(), campaign.ShellQuote(failed.Folder))
			continue
		}
		small := p.smallOf(ctx, failed)
		if small == nil {
			fmt.Fprintf(p.stderr, "simrun: seed %d is not made smaller: this program does not make the same run of %s\n", failed.Seed, failed.Folder)
			continue
		}
		if err := p.tellSmall(small); err != nil {
			return err
		}
	}
	return nil
}

// smallOf is shrinkRun for a run of a hunt; nil if that cannot be repeated. A small run of it that has had as many attempts stays.
func (p *program) smallOf(ctx context.Context, failed *campaign.Outcome) *smallRun {
	dir := filepath.Join(failed.Folder, campaign.SmallName)
	if kept, attempts := keptSmall(dir, failed); kept != nil && attempts >= p.attempts {
		return &smallRun{Outcome: kept.Outcome, text: "as before; simrun shrink makes it anew"}
	}
	again := failsAgain(failed.Folder)
	if again == nil || again.TraceHash != failed.TraceHash {
		return nil
	}
	if !p.json {
		fmt.Fprintf(p.stderr, "simrun: makes seed %d smaller, with %d attempts\n", failed.Seed, p.attempts)
	}
	return p.shrinkRun(ctx, again, dir, p.attempts)
}

func (p *program) tellSmall(small *smallRun) error {
	if p.json {
		line := small.line()
		line.Type = "smaller"
		return campaign.WriteLine(p.stdout, line)
	}
	lines := append([]string{fmt.Sprintf("seed %d, made smaller: %s", small.Seed, small.text)}, small.Story...)
	for _, file := range small.NotWritten {
		lines = append(lines, "not written: "+file)
	}
	if small.Folder != "" {
		lines = append(lines, small.Repeat())
	}
	return p.print(strings.Join(lines, "\n  ") + "\n")
}
