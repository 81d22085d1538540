package main

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
)

func ablate() *cobra.Command {
	o := bugbank.HuntOptions{Base: 1, Seeds: 1 << 32}
	cmd := &cobra.Command{
		Use:   "ablate [BUG...]",
		Short: "Remove one kind of fault at a time and show which bugs are then missed",
		Example: `  bugbank ablate > ablation.md
  bugbank ablate B021 S2 --cpu 5s`,
		RunE: func(cmd *cobra.Command, names []string) error {
			return withHuntableBugs(names, o.CPU, func(bugs []*bugbank.Bug, tmp string) error {
				a, err := bugbank.Ablate(cmd.Context(), bugs, tmp, o, func(f *bugbank.Detection) {
					what := "missed"
					if f.Found {
						what = "found"
					}
					fmt.Fprintf(os.Stderr, "%s %s: %s after %d seeds, %.1f s of CPU\n", f.Bug, f.Focus, what, f.Seeds, f.CPUSeconds)
				})
				if err != nil {
					return internal(err)
				}
				return internal(a.WriteMarkdown(os.Stdout))
			})
		},
	}
	cmd.Flags().DurationVar(&o.CPU, "cpu", 10*time.Second, "maximum CPU `time` per hunt")
	return cmd
}
