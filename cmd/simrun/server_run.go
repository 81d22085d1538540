package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/cmdline"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/runner"
)

// serverShrinkRuns is the default budget for shrinking a plan.
const serverShrinkRuns = 100

const timelineUsage = "print the steps and the replicas' logs"

const groupsUsage = "give every seed a plan with several groups on each machine, instead of one seed in eight"

func drawPlan(seed uint64, groups bool) *plan.Plan {
	if groups {
		return plan.NewGroups(seed)
	}
	return plan.Draw(seed)
}

func (p *program) serverRun() *cobra.Command {
	var seed uint64
	var out string
	var timeline, groups bool
	cmd := &cobra.Command{
		Use:     "run",
		Short:   "Run one seed of the whole server",
		Example: "  simrun server run --seed 42 --timeline",
		Args:    noArguments("--seed"),
		RunE: func(*cobra.Command, []string) error {
			return p.withRunner(func(_ context.Context, r *runner.Runner) error {
				run := r.Run(drawPlan(seed, groups))
				outcome := run.Outcome()
				if outcome.Failed() {
					saveServerRun(run, outcome, serverFolder(out, seed))
				}
				return p.finishServerRun(run, outcome, timeline)
			})
		},
	}
	cmd.Flags().Uint64Var(&seed, "seed", 1, "the `seed`")
	cmd.Flags().BoolVar(&groups, "groups", false, groupsUsage)
	cmd.Flags().StringVar(&out, "out", outDir, "`directory` for the output of a failing seed")
	cmd.Flags().BoolVar(&timeline, "timeline", false, timelineUsage)
	return cmd
}

func (p *program) serverReplay() *cobra.Command {
	var timeline bool
	cmd := &cobra.Command{
		Use:   "replay DIRECTORY|PLAN",
		Short: "Repeat a saved run of the whole server, or run an edited plan",
		Long: `replay runs a plan.json on the current source. With unchanged source and the same Go
release, the run repeats exactly. Any change to the code also changes the order of
goroutines, so a replay that passes with another hash proves little, and exits
with code 7: hunt again. Remove "hash" from a plan that you have edited.`,
		Example: "  simrun server replay " + outDir + "/server-seed-42 --timeline",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			saved, err := runner.Load(args[0])
			if err != nil {
				return err
			}
			return p.withRunner(func(_ context.Context, r *runner.Runner) error {
				run := r.Run(&saved.Plan)
				outcome := run.Outcome()
				outcome.Command = serverReplayCommand(args[0])
				if hash := fmt.Sprintf("%016x", run.Hash); saved.Hash != "" && hash != saved.Hash {
					outcome.Drift = fmt.Sprintf("the run has the hash %s, but the saved one had %s", hash, saved.Hash)
					if fmt.Fprintln(p.stderr, "simrun:", outcome.Drift); !outcome.Failed() {
						outcome.ExitCode = campaign.ExitDrift
					}
				}
				return p.finishServerRun(run, outcome, timeline)
			})
		},
	}
	cmd.Flags().BoolVar(&timeline, "timeline", false, timelineUsage)
	return cmd
}

func (p *program) serverShrink() *cobra.Command {
	var runs int
	cmd := &cobra.Command{
		Use:     "shrink DIRECTORY|PLAN",
		Short:   "Reduce the fault schedule of a failing run of the whole server",
		Example: "  simrun server shrink " + outDir + "/server-seed-42 --runs 1000",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			saved, err := runner.Load(args[0])
			if err != nil {
				return err
			}
			dir := args[0]
			if info, err := os.Stat(dir); err == nil && !info.IsDir() {
				dir = filepath.Dir(dir)
			}
			return p.withRunner(func(ctx context.Context, r *runner.Runner) error {
				run := r.Run(&saved.Plan)
				if run.Property == "" {
					return errors.New("the plan passes with this code, so there is nothing to shrink")
				}
				p.code = run.Outcome().ExitCode
				return internal(p.shrinkServerRun(ctx, r, run, dir, runs))
			})
		},
	}
	cmd.Flags().IntVar(&runs, "runs", 5*serverShrinkRuns, "the largest `number` of runs to try")
	return cmd
}

func serverReplayCommand(dir string) string {
	return cmdline.Program("simrun") + " server replay " + cmdline.Quote(dir)
}

// saveServerRun writes a failing run to dir, unless that is empty, and notes in its outcome how to repeat it.
func saveServerRun(run *runner.Run, out *campaign.Outcome, dir string) {
	out.Command = fmt.Sprint(cmdline.Program("simrun"), " server run --seed ", out.Seed)
	if run.Plan.Groups > 0 {
		out.Command += " --groups"
	}
	if dir == "" {
		return
	}
	if dir, err := run.Save(dir); err != nil {
		out.NotWritten = []string{err.Error()}
	} else {
		out.Folder, out.Command = dir, serverReplayCommand(dir)
	}
}

func (p *program) finishServerRun(run *runner.Run, out *campaign.Outcome, timeline bool) error {
	p.code = out.ExitCode
	if w := p.stdout; timeline {
		if p.json {
			w = p.stderr
		}
		if _, err := w.Write(run.Timeline); err != nil {
			return internal(err)
		}
	}
	return internal(p.printServerRun(out))
}

func (p *program) printServerRun(out *campaign.Outcome) error {
	switch {
	case p.json:
		return campaign.WriteLine(p.stdout, out.Line())
	case out.Failure != nil:
		return out.WriteText(p.stdout, styleFor(p.stdout))
	}
	_, err := fmt.Fprintf(p.stdout, "seed %d  passed: %d requests, trace hash %016x\n", out.Seed, out.Operations, out.TraceHash)
	return err
}

// shrinkServerRun shrinks a run, saves the result below dir, and prints its steps.
func (p *program) shrinkServerRun(ctx context.Context, r *runner.Runner, run *runner.Run, dir string, runs int) error {
	if dir == "" {
		return nil
	}
	line := newStatusLine(p.stderr, p.json)
	line.show(fmt.Sprintf("shrinking seed %d", run.Plan.Seed))
	small := r.Shrink(ctx, run, runs)
	line.clear()
	out := small.Outcome()
	saveServerRun(small, out, filepath.Join(dir, campaign.SmallName))
	if p.json {
		l := out.Line()
		l.Type = "small"
		return campaign.WriteLine(p.stdout, l)
	}
	text := fmt.Sprintf("seed %d violates %s with %d of its %d steps:\n", run.Plan.Seed, run.Property, len(small.Plan.Steps), len(run.Plan.Steps))
	for _, s := range small.Plan.Steps {
		text += fmt.Sprintf("  at %v: %v\n", s.At, s)
	}
	if out.Folder == "" {
		return fmt.Errorf("the shrunk run was not saved: %s", out.NotWritten[0])
	}
	_, err := fmt.Fprintf(p.stdout, "%s  the logs are in %s\n  %s\n", text, filepath.Join(out.Folder, runner.TimelineName), out.Command)
	return err
}
