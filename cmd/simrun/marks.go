package main

import (
	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

func (p *program) meanings() *cobra.Command {
	return &cobra.Command{
		Use:   "marks [MARK...]",
		Short: "Explain the coverage marks",
		Long: `marks explains the given coverage marks, or all of them. A coverage mark names a
situation that testing should reach, such as a new leader being elected while the
old one still acts as leader. simrun hunt --marks shows how often a hunt reached
each one, and ends with these estimates of what the hunt has covered:

  coverage    The marks that no run has reached. It says nothing about situations
              that have no mark.
  mark pairs  How many pairs of marks have occurred in one run, as a proxy for the
              states visited, and how soon a new pair is expected (a Good-Turing
              estimate). It ignores triples, and the order of the marks.`,
		Example: `  simrun marks
  simrun marks two-leaders ack-overwritten`,
		RunE: func(_ *cobra.Command, names []string) error {
			lines, err := hunt.Marks(names...)
			if err != nil {
				return err
			}
			if !p.json {
				return cli.Internal(hunt.WriteMarkLines(p.stdout, lines))
			}
			for i := range lines {
				if err := hunt.WriteLine(p.stdout, &lines[i]); err != nil {
					return cli.Internal(err)
				}
			}
			return nil
		},
	}
}
