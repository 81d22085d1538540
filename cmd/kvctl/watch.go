package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/client"
)

func (p *program) watch() *cobra.Command {
	var w client.WatchOptions
	cmd := &cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Print changes to keys, until Ctrl-C",
		Long: `watch prints each change to the keys that begin with PREFIX, or to all keys, in log
order. If its replica fails, it resumes at another one without missing a change. With
--json each change includes its log index; to resume later, pass the last index plus
one to --from.`,
		Example: `  kvctl watch ship/
  kvctl watch --json --from 1042`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				w.Prefix = args[0]
			}
			for c, err := range p.client.Watch(cmd.Context(), w) {
				if cmd.Context().Err() != nil {
					break
				}
				text := fmt.Sprintf("%q = %q", c.Key, c.Value)
				if c.Gone != "" {
					text = fmt.Sprintf("%q %s", c.Key, c.Gone)
				}
				if err == nil {
					err = p.print(c, text)
				}
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().Uint64Var(&w.From, "from", 0, "start at this log `index`; 0 means now")
	return cmd
}
