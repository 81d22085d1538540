package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/sim"
)

func (p *program) hunt() *cobra.Command {
	var o campaign.Options
	var scenario, shard string
	cmd := &cobra.Command{
		Use:   "hunt",
		Short: "Run many seeds on many cores",
		Long: `hunt runs seeds on all cores, in order from --base on. It stops after --seeds
seeds, after the time of --for, or when --failures seeds have failed; without
--seeds and --for it goes on until it is interrupted. Its counts and its trace
hash do not depend on the number of workers; its times do, and how many seeds it
runs within --for. Each failing seed leaves a folder in --out, and at the end the
first run of each kind of failure is made smaller, whatever --for says, unless the
hunt is a shard: then simrun merge does it. See simrun shrink.

--shard 3/8 runs the third of eight parts of --seeds, and keeps its result in
--out: the same command goes on where an earlier one has ended, however that
was. A task of a Slurm array and a pod of an Indexed Job run their part without
being told; simrun merge makes one result of all parts.

--focus names features that every scenario must have, as words separated by
commas or as letters; runs are then short and rough. A minus leaves features
out, and changes nothing else: --focus=-clock. There are

` + features(),
		Example: `  simrun hunt --seeds 20000
  simrun hunt --base 1000000 --for 10m --jobs 1
  simrun hunt --seeds 500 --focus partition,power
  simrun hunt --seeds 5000 --focus=-members,-transfer      without them
  simrun hunt --seeds 500 --focus SPX --json | tail -n 1 | jq .marks
  simrun hunt --seeds 1000000 --shard 3/8
  simrun hunt --seeds 1000000 --shard 1/1     one part: all, and it can go on later`,
		Args: noArguments("--seeds"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			// 0 in the options means that the flag was not given.
			switch {
			case cmd.Flags().Changed("for") && o.For == 0:
				return errors.New("--for 0s: no seed would be run")
			case cmd.Flags().Changed("failures") && o.FailuresMax == 0:
				return errors.New("--failures 0: must be at least 1")
			case cmd.Flags().Changed("shard") && shard == "":
				return errors.New("--shard is empty: want I/N, or none")
			}
			var err error
			if o.Scenario, err = readScenario(scenario); err != nil {
				return err
			}
			if o.Scenario != nil && o.Scenario.Decisions != nil && o.Seeds != 1 {
				return fmt.Errorf("%s has decisions, so all seeds make the same run: add --seeds 1, or take them out", scenario)
			}
			if o.Shard, err = p.shardOf(shard); err != nil {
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
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&o.Seeds, "seeds", 0, "`number` of seeds to run; 0 means no limit")
	f.Uint64Var(&o.Base, "base", 1, "the first `seed`")
	f.DurationVar(&o.For, "for", 0, "start new seeds for this `time`, such as 90s or 10m")
	f.IntVar(&o.Jobs, "jobs", 0, "`number` of workers (default: one per core)")
	f.StringVar(&o.Focus, "focus", "", "`features` that every scenario must have, such as partition,power or PU")
	f.StringVar(&scenario, "scenario", "", "run the scenario in this `file` with every seed")
	f.StringVar(&o.Dir, "out", outDir, "`folder` for the output of failing seeds")
	f.IntVar(&o.FailuresMax, "failures", campaign.FailuresMax, "stop after this `number` of failing seeds")
	f.StringVar(&shard, "shard", "", "run only the `I/N` of --seeds, such as 3/8; none: all (default: what Slurm or Kubernetes say)")
	p.shrinkFlag(cmd)
	p.marksFlag(cmd)
	return cmd
}

// features lists the features that --focus may name, one per line.
func features() string {
	var b strings.Builder
	for _, f := range sim.Features {
		fmt.Fprintf(&b, "  %s  %-10s %s\n", f.Letter, f.Word, f.About)
	}
	return b.String()
}

// marksFlag adds --marks to a command that runs a campaign.
func (p *program) marksFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.marks, "marks", false, "show how often each fault and mark was reached; see simrun marks")
}

// campaign runs a campaign and prints its results.
func (p *program) campaign(o campaign.Options) error {
	ctx, stop := interruptible()
	defer stop()

	line := newStatusLine(p.stderr, p.json)
	style := styleFor(p.stdout)
	var broken error // the first error of writing to stdout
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
	if line.on {
		o.Progress = func(s *campaign.Summary) { line.show(s.ProgressText(styleFor(p.stderr))) }
	} else if !p.json {
		fmt.Fprintf(p.stderr, "simrun: %s\n", o.String())
	}
	o.GoesOn = func(s *campaign.Summary) {
		if s.Seeds == s.Wanted {
			fmt.Fprintf(p.stderr, "simrun: all %d seeds were run before\n", s.Seeds)
			return
		}
		fmt.Fprintf(p.stderr, "simrun: goes on after the first %d of %d seeds, which were run before\n", s.Seeds, s.Wanted)
	}
	s, err := campaign.Run(ctx, o)
	line.clear()
	if err != nil {
		return err // nothing was run: the request cannot be carried out
	}
	if broken == nil && o.Shard.Of == 0 {
		broken = p.smaller(ctx, s)
	}
	if broken != nil {
		p.code = s.ExitCode()
		return internal(errors.Join(broken, s.NotSaved))
	}
	return errors.Join(p.result(s), internal(s.NotSaved))
}

// result prints the summary of a campaign, which decides the exit code.
func (p *program) result(s *campaign.Summary) error {
	p.code = s.ExitCode()
	if p.json {
		return internal(campaign.WriteLine(p.stdout, s.Line()))
	}
	style := styleFor(p.stdout)
	var err error
	if p.marks {
		err = s.WriteMarks(p.stdout, style)
	}
	return internal(errors.Join(err, s.WriteText(p.stdout, style)))
}
