package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
)

func shrink() *cobra.Command {
	var asJSON bool
	o := bugbank.HuntOptions{Base: 1, Focus: true}
	cmd := &cobra.Command{
		Use:   "shrink [BUG...]",
		Short: "Find each bug, shrink its failing run, and print a table",
		Example: `  bugbank shrink B040 S2
  bugbank shrink --cpu 30s --json > small.jsonl`,
		RunE: func(cmd *cobra.Command, names []string) error {
			return withHuntableBugs(names, o.CPU, func(bugs []*bugbank.Bug, tmp string) error {
				return internal(shrinkAll(cmd.Context(), bugs, tmp, o, asJSON))
			})
		},
	}
	f := cmd.Flags()
	f.DurationVar(&o.CPU, "cpu", time.Minute, "maximum CPU `time` to find a bug")
	f.BoolVar(&asJSON, "json", false, "write one JSON object per line")
	return cmd
}

// shrinkAll finds and shrinks each bug, building in dir, and prints the sizes.
func shrinkAll(ctx context.Context, bugs []*bugbank.Bug, dir string, o bugbank.HuntOptions, asJSON bool) error {
	unmutated, err := bugbank.BuildUnmutated(ctx, ".", dir)
	if err != nil {
		return err
	}
	if !asJSON {
		fmt.Println("| bug | violates | decisions that matter | before | steps | before | CPU s |\n|---|---|---|---|---|---|---|")
	}
	var all []*bugbank.Small
	for _, r := range bugs {
		s, err := shrinkOne(ctx, r, unmutated, o, filepath.Join(dir, r.ID))
		switch {
		case err != nil:
			return err
		case s == nil:
			fmt.Fprintf(os.Stderr, "%s was not found within %v of CPU time\n", r.ID, o.CPU)
			continue
		case asJSON:
			err = campaign.WriteLine(os.Stdout, s)
		default:
			_, err = fmt.Printf("| %s | %s | %d | %d | %d | %d | %.1f |\n", s.Bug, s.Property, s.Decisions, s.DecisionsBefore, s.Steps, s.StepsBefore, s.CPUSeconds)
		}
		if err != nil {
			return err
		}
		all = append(all, s)
	}
	if n := len(all); n > 0 && !asJSON {
		fmt.Printf("\n%d runs, each replayed %d times with the same result; medians: %d decisions, %d steps, %.1f s of CPU time\n", n, bugbank.SmallReplays,
			median(all, func(s *bugbank.Small) int { return s.Decisions }), median(all, func(s *bugbank.Small) uint64 { return s.Steps }),
			median(all, func(s *bugbank.Small) float64 { return s.CPUSeconds }))
	}
	return nil
}

// shrinkOne finds and shrinks one bug. It returns nil if the bug is not found.
func shrinkOne(ctx context.Context, r *bugbank.Bug, unmutated string, o bugbank.HuntOptions, dir string) (*bugbank.Small, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	program, err := r.Build(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.Remove(program) }()
	o.Dir = dir
	found, err := r.Hunt(ctx, program, unmutated, o)
	if err != nil || !found.Found {
		return nil, err
	}
	return r.Shrink(ctx, program, found, filepath.Join(dir, "small"))
}

func median[T int | uint64 | float64](all []*bugbank.Small, of func(*bugbank.Small) T) T {
	var values []T
	for _, s := range all {
		values = append(values, of(s))
	}
	slices.Sort(values)
	return values[len(values)/2]
}
