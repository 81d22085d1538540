package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/check/exercised"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

func (p *program) hunt() *cobra.Command {
	var o campaign.Options
	var scenario, shard string
	cmd := &cobra.Command{
		Use:   "hunt",
		Short: "Search many seeds for a failure, on all cores",
		Long: `hunt runs consecutive seeds on all cores, starting at --base. It stops after
--seeds seeds, after the time given by --for, or when --failures seeds have
failed. Without --seeds and --for it runs until it is interrupted. For the same
seeds, the counts and the trace hash do not depend on the number of workers; only
the timings do, and how many seeds fit into --for.

Each failing seed gets a directory under --out. At the end, even if --for has
expired, hunt shrinks the first run of each kind of failure (see simrun shrink).
Ctrl-C ends any phase within seconds. A shard leaves the shrinking to simrun merge.

A bug can make a run huge, so each phase has a budget:

  a run      1,000,000 events per simulated second, and 500,000 pending events.
             If the seed has generated the scenario, a total of 5,000,000 events
             plus 5,000 per simulated second. Four times as many writes and tasks
             that take no time, and within one event 50,000 plus 4 for each
             earlier event. A run that needs more violates the property Livelock.
  directory  30 seconds plus three times the run's duration, and 64 MiB for each
             file but repro.json. Beyond that, the report or the trace is left out.
  shrinking  20 seconds for each 1,000 attempts, for at most three kinds of
             failure. The smallest run so far is then saved.
  memory     The garbage collector aims at 512 MiB for each worker, plus 512 MiB,
             unless you set GOMEMLIMIT.

--shard 3/8 runs the third of eight parts of --seeds and checkpoints its results
under --out, so the same command resumes after an interruption or a crash. A
Slurm array task or a pod of a Kubernetes Indexed Job finds its shard in the
environment. simrun merge combines the results of all shards.

Five seeds in six are rough runs: short, with tiny logs and limits, and with
faults at narrow windows. If one reaches a rare situation, the hunt also runs
branches of it. --focus=-rough runs only the long, ordinary scenarios.

--focus names features that every scenario must have, as comma-separated words
or as letters. Focused runs are short and dense with faults. A leading minus
removes a feature and changes nothing else: --focus=-clock. The features are:

` + features(),
		Example: `  simrun hunt --seeds 20000
  simrun hunt --base 1000000 --for 10m --jobs 1
  simrun hunt --seeds 500 --focus partition,power
  simrun hunt --seeds 5000 --focus=-members,-transfer   leave these two out
  simrun hunt --seeds 500 --focus SPX --json | tail -n 1 | jq .marks
  simrun hunt --seeds 1000000 --shard 3/8
  simrun hunt --seeds 1000000 --shard 1/1               a single shard: a resumable hunt`,
		Args: noArguments("--seeds"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkHuntFlags(cmd, &o, shard); err != nil {
				return err
			}
			var err error
			o.Scenario, err = readScenario(scenario)
			if err != nil {
				return err
			}
			if o.Scenario != nil && o.Scenario.Decisions != nil && o.Seeds != 1 {
				return fmt.Errorf("%s has decisions, so all seeds make the same run: add --seeds 1, or remove the decisions", scenario)
			}
			o.Shard, err = p.shardOf(shard)
			if err != nil {
				return err
			}
			if err := o.Check(); err != nil {
				return err
			}
			if scenario != "" && o.Dir == "" {
				o.Command = func(seed uint64) string { return runCommand(scenario, seed) }
			}
			return p.campaign(o)
		},
	}
	huntFlags(cmd, &o, &shard)
	cmd.Flags().StringVar(&o.Focus, "focus", "", "`features` that every scenario must have, such as partition,power or PU")
	cmd.Flags().StringVar(&scenario, "scenario", "", "run the scenario in this `file` with every seed")
	p.shrinkFlag(cmd)
	p.marksFlag(cmd)
	return cmd
}

// huntFlags adds the flags that hunt and server hunt share.
func huntFlags(cmd *cobra.Command, o *campaign.Options, shard *string) {
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&o.Seeds, "seeds", 0, "`number` of seeds to run; 0 means no limit")
	f.Uint64Var(&o.Base, "base", 1, "the first `seed`")
	f.DurationVar(&o.For, "for", 0, "start new seeds for this `duration`, such as 90s or 10m")
	f.IntVar(&o.Jobs, "jobs", 0, "`number` of workers (default: one per core)")
	f.StringVar(&o.Dir, "out", outDir, "`directory` for the output of failing seeds")
	f.IntVar(&o.FailuresMax, "failures", campaign.FailuresMax, "stop after this `number` of failing seeds")
	shardFlag(cmd, shard)
}

// checkHuntFlags rejects an explicit zero value, which the options would read as "use the default".
func checkHuntFlags(cmd *cobra.Command, o *campaign.Options, shard string) error {
	switch {
	case cmd.Flags().Changed("for") && o.For == 0:
		return errors.New("--for 0s: no seed would be run")
	case cmd.Flags().Changed("failures") && o.FailuresMax == 0:
		return errors.New("--failures 0: must be at least 1")
	case cmd.Flags().Changed("shard") && shard == "":
		return errors.New("--shard is empty: want I/N, or none")
	}
	return nil
}

// features lists the features that --focus may name, one per line.
func features() string {
	var b strings.Builder
	for _, f := range scenario.Features {
		fmt.Fprintf(&b, "  %s  %-10s %s\n", f.Letter, f.Word, f.About)
	}
	return b.String()
}

// marksFlag adds --marks to a command that runs a campaign.
func (p *program) marksFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.marks, "marks", false, "print the estimates of coverage, and a count for each fault, mark, drill and exemption; see simrun marks")
}

// campaign runs a campaign and prints its results.
func (p *program) campaign(o campaign.Options) error {
	limitMemory(o.Jobs)
	ctx, stop := interruptible()
	defer stop()

	line := newStatusLine(p.stderr, p.json)
	style := styleFor(p.stdout)
	var broken error // the first error from writing to stdout
	shown := map[string]bool{}
	o.Each = func(out *campaign.Outcome) {
		if broken != nil {
			return
		}
		line.clear()
		if p.json {
			broken = campaign.WriteLine(p.stdout, out.Line())
		} else if kind := out.Fingerprint(); out.Failed() && shown[kind] {
			_, broken = io.WriteString(p.stdout, out.BriefText(style))
		} else if out.Failed() {
			shown[kind] = true
			broken = out.WriteText(p.stdout, style)
		}
	}
	o.Found = func(out *campaign.Outcome) {
		if !p.json {
			line.clear()
			fmt.Fprintf(p.stderr, "simrun: seed %d violates %s; saving the run\n", out.Seed, out.Property())
		}
	}
	o.Progress = func(s *campaign.Summary) {
		line.progress(func() string { return s.ProgressText(styleFor(p.stderr)) })
	}
	if !line.on && !p.json {
		fmt.Fprintf(p.stderr, "simrun: %s\n", o.String())
	}
	o.GoesOn = p.resuming
	s, err := campaign.Run(ctx, o)
	line.clear()
	if err != nil {
		return err // Nothing was run, so this is a usage error.
	}
	if broken == nil && o.Shard.Of == 0 {
		broken = p.shrinkFailures(ctx, s)
	}
	if broken != nil {
		p.code = s.ExitCode()
		return cli.Internal(errors.Join(broken, s.NotSaved))
	}
	return errors.Join(p.result(s), cli.Internal(s.NotSaved))
}

// result prints the summary of a campaign and sets the exit code.
func (p *program) result(s *campaign.Summary) error {
	p.code = s.ExitCode()
	if p.json {
		if text := exercised.SkippedByAll(s.Reached, s.Seeds); text != "" {
			fmt.Fprintf(p.stderr, "simrun: %s\n", text)
		}
		return cli.Internal(campaign.WriteLine(p.stdout, s.Line()))
	}
	style := styleFor(p.stdout)
	if !p.marks {
		return cli.Internal(s.WriteBrief(p.stdout, style))
	}
	return cli.Internal(errors.Join(s.WriteMarks(p.stdout, style), s.WriteText(p.stdout, style)))
}
