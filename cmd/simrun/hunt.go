package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/check/exercised"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

func (c *commands) huntCommand() *cobra.Command {
	o := &c.options
	var shard string
	cmd := &cobra.Command{
		Use:   "hunt",
		Short: "Search many seeds for a failure, on all cores",
		Long: `hunt runs consecutive seeds on all cores, starting at --base. It stops after
--seeds seeds, after the time given by --for, or when --failures seeds have
failed. Without --seeds and --for it runs until it is interrupted. For the same
seeds, the counts and the trace hash do not depend on the number of workers; only
the timings do, and how many seeds fit into --for. One seed in twenty is run twice,
to check that runs repeat.

Each failing seed gets a directory under --out. At the end, even if --for has
expired, hunt shrinks the first run of each kind of failure, for at most three
kinds (see simrun shrink). Ctrl-C ends any phase within seconds. Without a
terminal, hunt prints its progress every 30 seconds.

--shard 3/8 runs the third of eight parts of --seeds and checkpoints its results
under --out, so the same command resumes after an interruption or a crash. A
Slurm array task or a pod of a Kubernetes Indexed Job finds its shard in the
environment. simrun merge combines the results of all shards.`,
		Args: noArguments("--seeds"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(checkHuntFlags(cmd, o, shard), c.checkShrinkFlag()); err != nil {
				return err
			}
			var err error
			o.Shard, err = c.shardOf(shard)
			if err != nil {
				return err
			}
			return c.do(func(ctx context.Context) error { return c.search(ctx, *o) })
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&o.Seeds, "seeds", 0, "`number` of seeds to run; 0 means no limit")
	f.Uint64Var(&o.Base, "base", 1, "the first `seed`")
	f.DurationVar(&o.For, "for", 0, "start new seeds for this `duration`, such as 90s or 10m")
	f.IntVar(&o.Jobs, "jobs", 0, "`number` of workers (default: one per core)")
	f.StringVar(&o.Dir, "out", outDir, "`directory` for the output of failing seeds")
	f.IntVar(&o.FailuresMax, "failures", hunt.FailuresMax, "stop after this `number` of failing seeds")
	shardFlag(cmd, &shard)
	c.shrinkFlag(cmd)
	return cmd
}

// checkHuntFlags rejects an explicit zero value, which the options would read as "use the default".
func checkHuntFlags(cmd *cobra.Command, o *hunt.Options, shard string) error {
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

// search runs a hunt, shrinks its failures, and prints the results.
func (c *commands) search(ctx context.Context, o hunt.Options) error {
	if err := cmp.Or(o.Check(), hunt.CheckDir(o.Dir)); err != nil { // Fail now, not after a long build.
		return err
	}
	if err := c.subject.prepareHunt(ctx, &o); err != nil {
		return err
	}
	limitMemory(o.Jobs)

	line := newStatusLine(c.stderr, c.json)
	style := styleFor(c.stdout)
	var broken error // the first error from writing to stdout
	shown := map[string]bool{}
	o.Each = func(out *hunt.Outcome) {
		if broken != nil {
			return
		}
		line.clear()
		if c.json {
			broken = hunt.WriteLine(c.stdout, out.Line())
		} else if kind := out.Fingerprint(); out.Failed() && shown[kind] {
			_, broken = io.WriteString(c.stdout, out.BriefText(style))
		} else if out.Failed() {
			shown[kind] = true
			broken = out.WriteText(c.stdout, style)
		}
	}
	o.Found = func(out *hunt.Outcome) {
		if !c.json {
			line.clear()
			fmt.Fprintf(c.stderr, "simrun: seed %d violates %s; saving the run\n", out.Seed, out.Property())
		}
	}
	o.Progress = func(s *hunt.Summary) {
		line.progress(func() string { return s.ProgressText(styleFor(c.stderr)) })
	}
	if !line.on && !c.json {
		fmt.Fprintf(c.stderr, "simrun: %s\n", o.String())
	}
	o.GoesOn = c.resuming
	s, err := hunt.Run(ctx, o)
	line.clear()
	if err != nil {
		return err // Nothing was run, so this is a usage error.
	}

	// A shard leaves the shrinking to simrun merge, which has the core built in. It has no workers for plans.
	if broken == nil && (o.Shard.Of == 0 || o.Executor != "") {
		broken = c.shrinkFailures(ctx, s)
	}
	if broken != nil {
		c.code = s.ExitCode()
		return cli.Internal(errors.Join(broken, s.NotSaved))
	}
	return cli.Internal(errors.Join(c.printSummary(s), s.NotSaved))
}

// printSummary prints the summary of a hunt or a merge, and sets the exit code.
func (p *program) printSummary(s *hunt.Summary) error {
	if s.Executor != "" {
		annotatePlans(s)
	}
	p.code = s.ExitCode()

	style := styleFor(p.stdout)
	switch {
	case p.json && s.Executor != "":
		return hunt.WriteLine(p.stdout, plansLineOf(s))
	case p.json:
		if text := exercised.SkippedByAll(s.Reached, s.Seeds); text != "" {
			fmt.Fprintf(p.stderr, "simrun: %s\n", text)
		}
		return hunt.WriteLine(p.stdout, s.Line())
	case !p.marks:
		return s.WriteBrief(p.stdout, style)
	case s.Executor != "":
		return errors.Join(p.print(planMarksText(s)), s.WriteBrief(p.stdout, style))
	}
	return errors.Join(s.WriteMarks(p.stdout, style), s.WriteText(p.stdout, style))
}
