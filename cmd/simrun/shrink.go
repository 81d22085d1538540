package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/cli/grace"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/shrink"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// shrinkRuns is the default number of attempts for simrun shrink.
const shrinkRuns = 10_000

func (p *program) shrink() *cobra.Command {
	dir, runs, focus := "", shrinkRuns, ""
	cmd := &cobra.Command{
		Use:   "shrink DIR|SEED",
		Short: "Shrink a failing run to a minimal example",
		Long: `shrink removes whatever a run does not need in order to fail in the same way:
faults, clients, replicas, time, and individual random decisions. It writes a
directory like that of a failing seed, with a timeline short enough to read. If at
most 1,000 decisions remain, the directory also has a scenario.json for simrun run.

The result depends on the number of attempts, not on the machine. Ctrl-C stops
early and keeps the smallest run so far, which may be an earlier result in --out.
The exit code is that of the failure, also after Ctrl-C.

A failure of simrun server or simrun program is shrunk to fewer and shorter steps,
by default with 500 attempts.`,
		Example: `  simrun shrink ` + outDir + `/seed-42
  simrun shrink 42 --runs 500 --out small`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if runs < 1 {
				return fmt.Errorf("--runs %d: must be at least 1", runs)
			}
			if c := p.plansOf(args[0]); c != nil {
				if err := cmp.Or(c.refuseFlags(cmd, "focus"), campaign.CheckDir(dir)); err != nil {
					return err
				}
				if !cmd.Flags().Changed("runs") {
					runs = planShrinkRuns
				}
				return c.shrinkPlan(args[0], dir, runs)
			}
			s, err := targetWith(args[0], focus)
			if err != nil {
				return err
			}
			if dir == "" {
				dir = filepath.Join(cmp.Or(s.Folder, filepath.Join(outDir, campaign.SeedFolder(s.Seed))), campaign.SmallName)
			}
			if err := campaign.CheckDir(dir); err != nil { // Fail now, not after thousands of runs.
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
				fmt.Fprintf(p.stderr, "simrun: the recorded run violated %s, but it now violates %s; shrinking that failure instead\n", r.Property, out.Failure.Property)
			}
			limitMemory(0)
			ctx, stop := interruptible()
			defer stop()
			small := p.shrinkRun(ctx, out, dir, runs, 0)
			p.code = small.ExitCode
			if p.json {
				return cli.Internal(campaign.WriteLine(p.stdout, small.line()))
			}
			if len(small.Story) > 0 {
				err = p.print("before the failure:\n  " + strings.Join(small.Story, "\n  ") + "\n\n")
			}
			err = errors.Join(err, small.WriteText(p.stdout, styleFor(p.stdout)))
			return cli.Internal(errors.Join(err, p.print("  "+small.text+"\n")))
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&runs, "runs", runs, "`number` of shrinking attempts")
	f.StringVar(&focus, "focus", "", "the `features` given to the hunt that found the seed")
	f.StringVar(&dir, "out", "", "`directory` for the result (default: small/ in the failing seed's directory)")
	return cmd
}

// targetWith returns the run that the argument word names. focus applies only if word is a seed.
func targetWith(word, focus string) (*campaign.Single, error) {
	s, err := campaign.ParseTarget(word)
	switch {
	case err != nil && isPipe(word): // it cannot be read again to find out what it held
		return nil, fmt.Errorf("only a repro.json can come from a pipe, so save a plan or a recording in a file first: %w", err)
	case err != nil:
		return nil, cmp.Or(checkSimulated(word), checkScript(word), err)
	case s.Repro == nil:
		s.Focus = focus
	case focus != "":
		return nil, fmt.Errorf("--focus %s: a recorded run keeps the focus that it was recorded with", focus)
	}
	return s, nil
}

func isPipe(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// repeat executes a run in order to analyze it.
func repeat(s *campaign.Single) (*campaign.SingleOutcome, error) {
	out, err := s.Run()
	if errors.Is(err, campaign.ErrForeign) {
		err = fmt.Errorf("this command is only for runs of the store and the disks that are built into simrun: %w", err)
	}
	return out, err
}

// failing is like repeat, but returns an error unless the run fails.
func failing(s *campaign.Single, target string) (*campaign.SingleOutcome, error) {
	out, err := repeat(s)
	if err == nil && (out.Result.Failure == nil || out.Result.Tape == nil) {
		return nil, notFailing(s, target)
	}
	return out, err
}

// notFailing returns the error for a run that does not fail. If the run was recorded with a planted bug, the error says
// how to build that bug in.
func notFailing(s *campaign.Single, target string) error {
	if r := s.Repro; r != nil && r.Overlay != campaign.Overlay() && r.Overlay != "" {
		return fmt.Errorf("%s fails only with the bug %s; in a checkout, build it in with\n"+
			"  go run ./cmd/bugbank build %s\nand use the resulting binary",
			target, r.Overlay, r.Overlay)
	}
	return fmt.Errorf("%s does not fail", target)
}

// smallRun is the result of shrinking a run.
type smallRun struct {
	*campaign.Outcome
	text        string // one line that compares its size with the original
	interrupted bool
}

func (s *smallRun) line() campaign.SeedLine {
	l := s.Line()
	l.Interrupted = s.interrupted
	return l
}

// shrinkRun shrinks a failed run and writes the result to dir. limit, unless zero, is the time for the attempts.
func (p *program) shrinkRun(ctx context.Context, failed *campaign.SingleOutcome, dir string, runs int,
	limit time.Duration) *smallRun {
	o := shrink.Options{Run: sim.Options{Seed: failed.Seed}, Runs: runs, Workers: runtime.GOMAXPROCS(0)}
	if r := failed.Repro; r != nil { // A run found by a fuzzer has its own limits.
		o.Run.MaxNanos, o.Run.MaxDecisions = r.MaxNanos, shrink.DecisionsLeft(r.MaxDecisions, r.Tape)
	}
	made := 0
	line := newStatusLine(p.stderr, p.json)
	o.Progress = func(attempts int, best *sim.Result) {
		made = attempts
		line.progress(func() string {
			return fmt.Sprintf("%d/%d attempts: %s, %d steps; Ctrl-C stops and keeps this run",
				attempts, runs, shrink.SizeText(best), best.Steps)
		})
	}
	limited, cancel := withLimit(ctx, limit)
	defer cancel()
	small := shrink.Run(limited, failed.Result, o)
	line.clear()

	stop := grace.Over(ctx, saveGrace)
	out := &smallRun{Outcome: campaign.OutcomeOf(small, ""), interrupted: ctx.Err() != nil}
	if limited.Err() != nil {
		why := "out of time"
		if out.interrupted {
			why = "interrupted"
		}
		runs, out.text = made, fmt.Sprintf("; %s after %d attempts; more attempts may shrink it further", why, made)
		if kept, _ := keptSmall(dir, failed.Outcome, stop); kept != nil && shrink.Bulk(kept.Result) <= shrink.Bulk(small) {
			out.Outcome, out.text = kept.Outcome, "as before"+out.text
			return out
		}
	}
	again := o.Again(small)
	again.Stop = stop
	campaign.WriteSmall(out.Outcome, again, dir, campaign.Origin{TraceHash: failed.Line().TraceHash, Attempts: runs})
	before, after := failed.Result, small
	out.text = fmt.Sprintf("%s (was %d), %d steps (was %d), %.1f s (was %.1f)%s", shrink.SizeText(after), before.Tape.Faults(), after.Steps, before.Steps,
		float64(after.SimulatedNanos)/1e9, float64(before.SimulatedNanos)/1e9, out.text)
	return out
}

func (p *program) print(text string) error {
	_, err := io.WriteString(p.stdout, text)
	return err
}

const (
	huntShrinkRuns  = 1000 // default number of attempts that a hunt spends on each kind of failure
	huntShrinkKinds = 3    // how many kinds of failure a hunt shrinks at most
)

func (p *program) shrinkFlag(cmd *cobra.Command) {
	cmd.Flags().IntVar(&p.attempts, "shrink", huntShrinkRuns, "shrink one run of each kind of failure with this many `attempts`; 0 disables shrinking")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if p.attempts < 0 {
			return fmt.Errorf("--shrink %d: must not be negative", p.attempts)
		}
		return nil
	}
}

// shrinkFailures shrinks one run of each kind of failure. It skips runs that cannot be replayed.
func (p *program) shrinkFailures(ctx context.Context, s *campaign.Summary) error {
	done := map[string]bool{}
	for _, failed := range s.Failed {
		kind := failed.Fingerprint()
		if p.attempts == 0 {
			return nil
		}
		if failed.Folder == "" || done[kind] {
			continue
		}
		done[kind] = true
		if len(done) > huntShrinkKinds || ctx.Err() != nil {
			fmt.Fprintf(p.stderr, "simrun: seed %d fails in a different way; to shrink it: %sshrink %s\n",
				failed.Seed, campaign.SimrunCommand(), campaign.ShellQuote(failed.Folder))
			continue
		}
		small := p.smallOf(ctx, failed)
		if small == nil && ctx.Err() != nil {
			continue
		}
		if small == nil {
			fmt.Fprintf(p.stderr, "simrun: seed %d was not shrunk: this build does not reproduce the run in %s\n", failed.Seed, failed.Folder)
			continue
		}
		if err := p.printSmall(small); err != nil {
			return err
		}
	}
	return nil
}

// smallOf shrinks a failure that a hunt found, or returns nil if the run cannot be replayed. It reuses an earlier
// result that had at least as many attempts.
func (p *program) smallOf(ctx context.Context, failed *campaign.Outcome) *smallRun {
	dir := filepath.Join(failed.Folder, campaign.SmallName)
	stop := grace.Over(ctx, 0)
	if kept, attempts := keptSmall(dir, failed, stop); kept != nil && attempts >= p.attempts {
		return &smallRun{Outcome: kept.Outcome, text: "as before; simrun shrink shrinks it again"}
	}
	again := failsAgain(failed.Folder, stop)
	if again == nil || again.TraceHash != failed.TraceHash {
		return nil
	}
	if !p.json {
		fmt.Fprintf(p.stderr, "simrun: shrinking seed %d with up to %d attempts\n", failed.Seed, p.attempts)
	}
	return p.shrinkRun(ctx, again, dir, p.attempts, shrinkTime(p.attempts, huntShrinkRuns, huntShrinkTime))
}

func (p *program) printSmall(small *smallRun) error {
	if p.json {
		line := small.line()
		line.Type = "smaller"
		return campaign.WriteLine(p.stdout, line)
	}
	lines := append([]string{fmt.Sprintf("seed %d, shrunk: %s", small.Seed, small.text)}, small.Story...)
	if f := small.Failure; f != nil {
		what, _, _ := strings.Cut(f.Detail, "\n")
		what, _, _ = strings.Cut(what, ": {") // The story has the state that such a dump shows.
		lines = append(lines, f.Property+": "+what)
	}
	for _, file := range small.NotWritten {
		lines = append(lines, "not written: "+file)
	}
	if small.Folder != "" {
		lines = append(lines, small.Repeat())
	}
	return p.print(strings.Join(lines, "\n  ") + "\n")
}
