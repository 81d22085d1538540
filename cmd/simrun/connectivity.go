package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/sim"
)

func (p *program) connectivity() *cobra.Command {
	var o campaign.ConnectivityOptions
	var graph int
	var trace bool
	cmd := &cobra.Command{
		Use:   "connectivity",
		Short: "Test liveness under every pattern of permanently failed links",
		Long: `connectivity permanently cuts some links between replicas and measures how long
the cluster takes to commit a command. It runs a few named cases, and every
directed graph of three and of five replicas: 16 and 9,608 graphs, not counting
those that differ only in the names of the replicas. Each graph and each case is
run with --seeds seeds. For one seed in four, a graph's links are missing from
the start. For the others they are cut after an election, with each replica in
turn as the leader.

A run fails if a command waits too long although a majority is fully connected,
or although an electable replica has two-way links to a majority. Safety is
checked in every run. The named cases are:

` + connectivityCases(),
		Example: `  simrun connectivity
  simrun connectivity --size 3 --seeds 1000
  simrun connectivity --case switch
  simrun connectivity --size 5 --graph 4060 --seed 10 --trace | less -S`,
		Args: noArguments("--graph"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("graph") {
				o.Graph = &graph
			}
			// The options read 0 as "use the default", so an explicit 0 has to be rejected here.
			switch {
			case o.Seeds == 0:
				return errors.New("--seeds 0: must be at least 1")
			case o.Seed == 0 && cmd.Flags().Changed("seed"):
				return errors.New("--seed 0: seeds are numbered from 1 on")
			case o.Every == 0:
				return errors.New("--every 0: must be at least 1")
			}
			if trace {
				return p.traceConnectivity(&o)
			}
			return p.connect(o)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&o.Seeds, "seeds", campaign.ConnectivitySeeds, "`number` of seeds for each graph and case")
	f.IntVar(&o.Size, "size", 0, "run only the graphs with this many `replicas`, 3 or 5")
	f.IntVar(&graph, "graph", 0, "run only the graph with this `number`; requires --size")
	f.StringVar(&o.Case, "case", "", "run only the case with this `name`")
	f.Uint64Var(&o.Seed, "seed", 0, "run only this `seed`; seeds start at 1")
	f.IntVar(&o.Every, "every", 1, "run only every `n`th graph")
	f.IntVar(&o.Jobs, "jobs", 0, "`number` of workers (default: one per core)")
	f.BoolVar(&trace, "trace", false, "print every event of a single run, with one column per replica")
	return cmd
}

// connectivityCases lists the named cases, one per line.
func connectivityCases() string {
	var b strings.Builder
	for _, c := range sim.ConnectivityCases() {
		fmt.Fprintf(&b, "  %-28s %s\n", c.Name, c.About)
	}
	return b.String()
}

// connect runs the selected graphs and cases and prints the summary.
func (p *program) connect(o campaign.ConnectivityOptions) error {
	ctx, stop := interruptible()
	defer stop()

	line := newStatusLine(p.stderr, p.json)
	if line.on {
		o.Progress = func(done, of uint64) { line.show(fmt.Sprintf("%d of %d graphs", done, of)) }
	}
	s, err := campaign.RunConnectivity(ctx, o)
	line.clear()
	if err != nil {
		return err
	}
	p.code = s.ExitCode
	if p.json {
		return internal(campaign.WriteLine(p.stdout, s))
	}
	return internal(s.WriteText(p.stdout, styleFor(p.stdout)))
}

// traceConnectivity shows the single run that the options select, and its result.
func (p *program) traceConnectivity(o *campaign.ConnectivityOptions) error {
	style := styleFor(p.stdout)
	viewer := campaign.NewViewer(p.stdout, campaign.ViewOptions{JSON: p.json, Events: true, Style: style})
	out, err := o.Watch(viewer.Begin, viewer.Event)
	if err != nil {
		return err
	}
	p.code = out.ExitCode
	if err := viewer.End(); err != nil {
		return internal(err)
	}
	if p.json {
		return internal(campaign.WriteLine(p.stdout, out.Line()))
	}
	return internal(out.WriteText(p.stdout, style))
}
