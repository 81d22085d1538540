package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

// shardOf returns the shard that --shard names, or else the environment, and says which one it is.
func (p *program) shardOf(flag string) (campaign.Shard, error) {
	switch flag {
	case "none":
		return campaign.Shard{}, nil
	case "":
		s, source, err := campaign.ShardFromEnvironment(os.Getenv)
		if err == nil && s.Of > 0 {
			fmt.Fprintf(p.stderr, "simrun: shard %v, from %s\n", s, source)
		}
		return s, err
	}
	s, err := campaign.ParseShard(flag)
	if err == nil {
		fmt.Fprintf(p.stderr, "simrun: shard %v, from --shard\n", s)
	}
	return s, err
}

func (p *program) merge() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "merge FOLDER...",
		Short: "Make one result of the shards of a hunt",
		Long: `merge reads what hunt --shard has left in each folder, its --out or the folder of
a single shard, and prints the summary, the failures and the trace hash that one
process would have come to with all the seeds. Like that one, it makes the first
run of each kind of failure smaller, of three kinds at most.

It names shards that are missing, unfinished, or there more than once, which does
no harm. While seeds are left to run, the exit code is 130. Shards of different
hunts, or of programs that may differ, are wrong usage.`,
		Example: `  simrun merge ` + outDir + `
  simrun merge artifacts/* --json | tail -n 1`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("merge needs the folder that hunt --shard has written to, such as " + outDir)
			}
			return nil
		},
		RunE: func(_ *cobra.Command, dirs []string) error {
			s, err := campaign.Merge(dirs...)
			if errors.Is(err, campaign.ErrDifferentRuns) {
				fmt.Fprintf(p.stderr, "simrun: %v\n", err)
				p.code = campaign.ExitNondeterminism
				return nil
			}
			if err != nil {
				return err
			}
			if p.json {
				for _, o := range s.Failed {
					if err := campaign.WriteLine(p.stdout, o.Line()); err != nil {
						return internal(err)
					}
				}
			}
			ctx, stop := interruptible()
			defer stop()
			if err := p.smaller(ctx, s); err != nil {
				return internal(err)
			}
			return p.result(s)
		},
	}
	p.shrinkFlag(cmd)
	p.marksFlag(cmd)
	return cmd
}
