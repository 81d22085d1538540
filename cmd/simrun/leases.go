package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

func (p *program) leases() *cobra.Command {
	x := campaign.DefaultLeases()
	cmd := &cobra.Command{
		Use:   "leases",
		Short: "Measure how much clock drift lease reads tolerate",
		Long: `leases simulates three replicas, of which one is usually the leader, and speeds up
the clocks of the other two in steps. At each drift it repeatedly isolates the
leader, and counts the runs in which
  - a read was served under a lease that no longer held,
  - a client observed a stale read, or
  - anything failed with ReadIndex reads, which do not depend on clocks.

The result is a Markdown table. The exit code is 1 if a lease failed although the
drift was within --bound, or if a run with ReadIndex reads failed.`,
		Example: `  simrun leases
  simrun leases --seeds 50 --bound 200000`,
		Args: noArguments("--seeds"),
		RunE: func(*cobra.Command, []string) error {
			if err := x.Check(); err != nil {
				return err
			}
			return p.breakLeases(x)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&x.Seeds, "seeds", x.Seeds, "`number` of runs for each drift and kind of read")
	f.Uint32Var(&x.BoundPPM, "bound", x.BoundPPM, "the clock drift that lease reads allow for, in `millionths`")
	f.IntVar(&x.Jobs, "jobs", 0, "`number` of workers (default: one per core)")
	return cmd
}

// breakLeases runs the experiment and prints the table.
func (p *program) breakLeases(x campaign.Leases) error {
	ctx, stop := interruptible()
	defer stop()
	line := newStatusLine(p.stderr, p.json)
	if line.on {
		x.Progress = func(done, of int) { line.show(fmt.Sprintf("%d of %d drifts", done, of)) }
	}
	s, err := x.Run(ctx)
	line.clear()
	if err != nil {
		return err
	}
	p.code = s.ExitCode
	if !p.json {
		return internal(s.WriteText(p.stdout, styleFor(p.stdout)))
	}
	for i := range s.Lines {
		if err := campaign.WriteLine(p.stdout, &s.Lines[i]); err != nil {
			return internal(err)
		}
	}
	return internal(campaign.WriteLine(p.stdout, s))
}
