package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/cli/cmdline"
	"github.com/seaworthy-raft/seaworthy/internal/cli/output"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// The default number of runs for shrinking a plan: during a hunt, and on request.
const (
	workerShrinkRuns = 100
	planShrinkRuns   = 500
)

const timelineUsage = "print the steps and the machines' logs"

func (c *workerCommands) runCommand() *cobra.Command {
	var seed uint64
	var out string
	var timeline bool
	cmd := &cobra.Command{
		Use:     "run",
		Short:   "Run one seed",
		Example: c.examples("run --seed 42 --timeline"),
		Args:    seedArgument,
		RunE: func(*cobra.Command, []string) error {
			return c.withRunner(func(ctx context.Context, r *runner.Runner) error {
				run, err := r.RunContext(ctx, c.subject.draw(seed))
				if err != nil {
					return err
				}
				outcome := run.Outcome()
				if outcome.Failed() {
					c.save(run, outcome, c.folder(out, seed))
					c.saveDisks(ctx, r, run, outcome.Folder)
				}
				return c.finish(run, outcome, timeline)
			})
		},
	}
	cmd.Flags().Uint64Var(&seed, "seed", 1, "the `seed`")
	cmd.Flags().StringVar(&out, "out", outDir, "`directory` for the output of a failing seed")
	cmd.Flags().BoolVar(&timeline, "timeline", false, timelineUsage)
	return cmd
}

func (c *workerCommands) replayCommand() *cobra.Command {
	var timeline bool
	cmd := &cobra.Command{
		Use:   "replay DIRECTORY|PLAN",
		Short: "Repeat a saved run, or run an edited plan",
		Long: `replay runs a plan.json on the current source. With unchanged source and the same Go
release, the run repeats exactly. Any change to the code also changes the order of
goroutines, so a replay that passes with another hash proves little, and exits
with code 7: hunt again. Remove "hash" from a plan that you have edited.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return c.replayPlan(args[0], timeline) },
	}
	cmd.Flags().BoolVar(&timeline, "timeline", false, timelineUsage)
	return cmd
}

// replayPlan runs a saved plan, and prints its outcome.
func (c *workerCommands) replayPlan(target string, timeline bool) error {
	plan, saved, err := c.subject.load(target)
	if err != nil {
		return err
	}
	return c.withRunner(func(ctx context.Context, r *runner.Runner) error {
		run, err := r.RunContext(ctx, plan)
		if err != nil {
			return err
		}
		outcome := run.Outcome()
		outcome.Command = workerReplayCommand(c.name, target)
		if hash := fmt.Sprintf("%016x", run.Hash); saved.Hash != "" && hash != saved.Hash {
			outcome.Drift = fmt.Sprintf("the run has the hash %s, but the saved one had %s", hash, saved.Hash)
			fmt.Fprintln(c.stderr, "simrun:", outcome.Drift)
			if !outcome.Failed() {
				outcome.ExitCode = campaign.ExitDrift
			}
		}
		return c.finish(run, outcome, timeline)
	})
}

func (c *workerCommands) shrinkCommand() *cobra.Command {
	var runs int
	cmd := &cobra.Command{
		Use:   "shrink DIRECTORY|PLAN",
		Short: "Reduce the fault schedule of a failing run",
		Args:  cobra.ExactArgs(1),
		RunE:  func(_ *cobra.Command, args []string) error { return c.shrinkPlan(args[0], "", runs) },
	}
	cmd.Flags().IntVar(&runs, "runs", planShrinkRuns, "the largest `number` of runs to try")
	return cmd
}

// shrinkPlan shrinks a saved plan into the directory out, or below its own if that is empty.
func (c *workerCommands) shrinkPlan(target, out string, runs int) error {
	plan, _, err := c.subject.load(target)
	if err != nil {
		return err
	}
	dir := cmp.Or(out, filepath.Join(planDir(target), campaign.SmallName))
	return c.withRunner(func(ctx context.Context, r *runner.Runner) error {
		run, err := r.RunContext(ctx, plan)
		if err != nil {
			return err
		}
		if run.Property == "" {
			return errors.New("the plan passes with this code, so there is nothing to shrink")
		}
		c.code = run.Outcome().ExitCode
		return cli.Internal(c.shrinkRun(ctx, r, run, dir, runs))
	})
}

func workerReplayCommand(parent, dir string) string {
	return cmdline.Program("simrun") + " " + parent + " replay " + cmdline.Quote(dir)
}

// folder returns the directory of a failing seed below out, or "" if out is.
func (c *workerCommands) folder(out string, seed uint64) string {
	if out == "" {
		return ""
	}
	return filepath.Join(out, c.subject.folder(seed))
}

// save writes a failing run to dir, unless that is empty, and notes in its outcome how to repeat it.
func (c *workerCommands) save(run *runner.Run, out *campaign.Outcome, dir string) {
	out.Command = c.subject.runCommand(run.Plan)
	if dir == "" || run.Property == engine.ValidTest {
		return
	}
	if dir, err := run.Save(dir); err != nil {
		out.NotWritten = []string{err.Error()}
	} else {
		out.Folder, out.Command = dir, workerReplayCommand(c.name, dir)
	}
	if out.Folder == "" {
		return
	}
	write := func(w io.Writer) error { return run.WriteReport(w, out.Command) }
	if err := output.Replace(filepath.Join(out.Folder, runner.ReportName), write); err != nil {
		out.NotWritten = []string{err.Error()}
	}
}

// saveDisks adds the machines' files to the directory of a program's failing run, if it has one and disk faults are on.
func (c *workerCommands) saveDisks(ctx context.Context, r *runner.Runner, run *runner.Run, dir string) {
	s, ok := c.subject.(*programSubject)
	if !ok || !s.test.Model.HasDiskFaults() || dir == "" || ctx.Err() != nil {
		return
	}
	if _, err := r.SaveDisks(ctx, run.Plan, dir); err != nil {
		fmt.Fprintln(c.stderr, "simrun: the machines' files were not saved:", err)
	}
}

func (c *workerCommands) finish(run *runner.Run, out *campaign.Outcome, timeline bool) error {
	c.code = out.ExitCode
	if w := c.stdout; timeline {
		if c.json {
			w = c.stderr
		}
		if _, err := w.Write(run.Timeline); err != nil {
			return cli.Internal(err)
		}
	}
	return cli.Internal(c.print(out))
}

func (c *workerCommands) print(out *campaign.Outcome) error {
	switch {
	case c.json:
		return campaign.WriteLine(c.stdout, out.Line())
	case out.Failure != nil:
		return out.WriteText(c.stdout, styleFor(c.stdout))
	}
	verdict := "passed"
	if slices.Contains(out.Reached, runner.Inconclusive) {
		verdict = "inconclusive (the timeline says why)"
	}
	_, err := fmt.Fprintf(c.stdout, "seed %d  %s: %d requests, trace hash %016x\n", out.Seed, verdict, out.Operations, out.TraceHash)
	return err
}

// shrinkRun shrinks a run, saves the result in dir, and prints its steps.
func (c *workerCommands) shrinkRun(ctx context.Context, r *runner.Runner, run *runner.Run, dir string, runs int) error {
	seed, before := run.Plan.Schedule()
	line := newStatusLine(c.stderr, c.json)
	line.show(fmt.Sprintf("shrinking seed %d", seed))
	small := r.Shrink(ctx, run, runs, func(left int, best *runner.Run) {
		_, steps := best.Plan.Schedule()
		line.progress(func() string {
			return fmt.Sprintf("shrinking seed %d: %d/%d runs, %d steps left", seed, runs-left, runs, len(steps))
		})
	})
	line.clear()
	out := small.Outcome()
	c.save(small, out, dir)
	c.saveDisks(context.WithoutCancel(ctx), r, small, out.Folder) // a limit on the time for shrinking may have expired
	if c.json {
		l := out.Line()
		l.Type = "small"
		return campaign.WriteLine(c.stdout, l)
	}
	_, steps := small.Plan.Schedule()
	text := fmt.Sprintf("seed %d violates %s with %d of its %d steps:\n", seed, run.Property, len(steps), len(before))
	for _, s := range steps {
		text += fmt.Sprintf("  at %v: %s\n", s.At, small.Plan.Describe(s))
	}
	if out.Folder == "" {
		return fmt.Errorf("the shrunk run was not saved: %s", out.NotWritten[0])
	}
	_, err := fmt.Fprintf(c.stdout, "%s  the logs are in %s\n  %s\n", text, filepath.Join(out.Folder, runner.TimelineName), out.Command)
	return err
}
