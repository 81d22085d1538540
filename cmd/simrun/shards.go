package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

func shardFlag(cmd *cobra.Command, shard *string) {
	cmd.Flags().StringVar(shard, "shard", "",
		"run only shard `I/N` of --seeds, such as 3/8; none disables sharding (default: from Slurm or Kubernetes)")
}

// resuming reports that a shard continues from its checkpoint.
func (p *program) resuming(s *hunt.Summary) {
	if s.Seeds == s.Wanted {
		fmt.Fprintf(p.stderr, "simrun: all %d seeds were run before\n", s.Seeds)
		return
	}
	fmt.Fprintf(p.stderr, "simrun: resuming after the first %d of %d seeds, which were run before\n", s.Seeds, s.Wanted)
}

// shardOf returns the shard that --shard selects or, without that flag, the environment. It logs its choice.
func (p *program) shardOf(flag string) (hunt.Shard, error) {
	switch flag {
	case "none":
		return hunt.Shard{}, nil
	case "":
		s, source, err := hunt.ShardFromEnvironment(os.Getenv)
		if err == nil && s.Of > 0 {
			fmt.Fprintf(p.stderr, "simrun: shard %v, from %s\n", s, source)
		}
		return s, err
	}
	s, err := hunt.ParseShard(flag)
	if err == nil {
		fmt.Fprintf(p.stderr, "simrun: shard %v, from --shard\n", s)
	}
	return s, err
}

func (c *coreCommands) merge() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "merge DIR...",
		Short: "Combine the results of a sharded hunt",
		Long: `merge reads the checkpoints that any hunt with --shard has written. Each DIR
is the --out of a hunt or the directory of a single shard. merge prints the summary,
the failures and the trace hash that one process would have produced for all the
seeds. It also shrinks the failures of simrun hunt, as one process would have; the
shards of simrun server and simrun program shrink their own.

merge lists the shards that are missing, unfinished or duplicated; a duplicate
counts once. The exit code is 130 if seeds are left to run. It is a usage error to
merge shards from different hunts, or from builds that may differ.`,
		Example: `  simrun merge ` + outDir + `
  simrun merge artifacts/* --json | tail -n 1`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("merge needs the directory that hunt --shard has written to, such as " + outDir)
			}
			return nil
		},
		RunE: func(_ *cobra.Command, dirs []string) error {
			if err := c.checkShrinkFlag(); err != nil {
				return err
			}
			s, err := hunt.Merge(dirs...)
			if errors.Is(err, hunt.ErrDifferentRuns) {
				fmt.Fprintf(c.stderr, "simrun: %v\n", err)
				c.code = hunt.ExitNondeterminism
				return nil
			}
			if err != nil {
				return err
			}
			if c.json {
				for _, o := range s.Failed {
					if err := hunt.WriteLine(c.stdout, o.Line()); err != nil {
						return cli.Internal(err)
					}
				}
			}
			if s.Executor == "" { // The shards of a hunt of plans have shrunk their own failures.
				if err := c.do(func(ctx context.Context) error { return c.shrinkFailures(ctx, s) }); err != nil {
					return cli.Internal(err)
				}
			}
			return cli.Internal(c.printSummary(s))
		},
	}
	c.shrinkFlag(cmd)
	c.marksFlag(cmd)
	return cmd
}
