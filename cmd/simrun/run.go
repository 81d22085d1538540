package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

func (c *commands) runCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "run [SEED]",
		Short: "Run one seed",
		Long: `run simulates one seed and prints the result. If the run fails, it gets a directory
under --out.`,
		Args: seedArgument,
		RunE: func(*cobra.Command, []string) error {
			if err := hunt.CheckDir(dir); err != nil {
				return err
			}
			return c.runSeed(dir)
		},
	}
	cmd.Flags().Uint64Var(&c.seed, "seed", 1, "the `seed` to run")
	cmd.Flags().StringVar(&dir, "out", outDir, "`directory` for the output of a failing seed")
	c.traceFlags(cmd)
	return cmd
}

// seedArgument lets a command take the value of --seed as its argument.
func seedArgument(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if _, err := strconv.ParseUint(args[0], 0, 64); err != nil {
		return fmt.Errorf("%q is not a seed; a saved run needs replay, and a scenario needs simrun run --scenario", args[0])
	}
	if len(args) > 1 || cmd.Flags().Changed("seed") {
		return fmt.Errorf("%s takes one seed; hunt runs several", cmd.CommandPath())
	}
	return cmd.Flags().Set("seed", args[0])
}

// runSeed runs the seed that the command line gives, and prints it.
func (c *commands) runSeed(dir string) error {
	return c.do(func(ctx context.Context) error {
		r, err := c.subject.runSeed(ctx, c.seed, dir, c.detail())
		if err != nil {
			return err
		}
		return c.printRun(r.outcome())
	})
}

func (c *commands) replayCommand() *cobra.Command {
	cmd := &cobra.Command{
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return c.replayTarget(args[0]) },
	}
	c.traceFlags(cmd)
	return cmd
}

// replayTarget replays the run that an argument names, and prints it.
func (c *commands) replayTarget(target string) error {
	return c.do(func(ctx context.Context) error {
		r, err := c.subject.replay(ctx, target, c.detail())
		if err != nil {
			return err
		}
		return c.printRun(r.outcome())
	})
}

func (c *commands) traceFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&c.trace, "trace", false, "print every event; for a plan, the steps and the machines' logs")
	f.BoolVar(&c.trace, "timeline", false, "the same as --trace")
}

// detail returns what run and replay print.
func (c *commands) detail() detail {
	if c.trace {
		return showEvents
	}
	return showScenario
}
