package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/worker"
)

// serverLine is the result for one bug, and a line of --json.
type serverLine struct {
	Bug        string  `json:"row"`
	Found      bool    `json:"found"`
	Seed       uint64  `json:"seed,omitempty"`
	Property   string  `json:"property,omitempty"`
	Detail     string  `json:"detail,omitempty"`
	CPUSeconds float64 `json:"cpu_seconds"`
}

func serverBugs() *cobra.Command {
	var dir string
	var base uint64
	var cpu time.Duration
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "server [BUG...]",
		Short: "Hunt for the bugs of the runtime in the simulation of the whole server",
		Long: `server plants each bug of the runtime in the simulation of the whole server, and runs
the seeds of a plain simrun server hunt until one fails. The CPU time excludes the
build. The exit code is 1 if a bug is not found.`,
		Example: "  bugbank server\n  bugbank server S01 S02 --cpu 30s --json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return withBugsOf(dir, names, func(bugs []*bugbank.Bug, tmp string) error {
				missed := 0
				for _, bug := range bugs {
					line, err := huntServerBug(cmd.Context(), bug, tmp, base, cpu)
					if err == nil && asJSON {
						err = campaign.WriteLine(os.Stdout, line)
					} else if err == nil {
						_, err = fmt.Println(line)
					}
					if err != nil {
						return internal(err)
					}
					if !line.Found {
						missed++
					}
				}
				if missed > 0 {
					return internal(fmt.Errorf("%d of %d bugs were not found", missed, len(bugs)))
				}
				return nil
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&dir, "bank", filepath.FromSlash(bugbank.ServerDir), "the `directory` with the manifest and the patches")
	f.Uint64Var(&base, "base", 1, "the first `seed`")
	f.DurationVar(&cpu, "cpu", 2*time.Minute, "CPU `time` for each bug")
	f.BoolVar(&asJSON, "json", false, "write one line of JSON per bug")
	return cmd
}

func (l serverLine) String() string {
	if !l.Found {
		return fmt.Sprintf("%s  not found in %.0f CPU s", l.Bug, l.CPUSeconds)
	}
	return fmt.Sprintf("%s  found in %.1f CPU s by seed %d: %s", l.Bug, l.CPUSeconds, l.Seed, l.Property)
}

func huntServerBug(ctx context.Context, bug *bugbank.Bug, tmp string, base uint64, cpu time.Duration) (serverLine, error) {
	line := serverLine{Bug: bug.ID}
	replace, err := bug.Replace(tmp)
	if err != nil {
		return line, err
	}
	r, err := worker.Build(ctx, tmp, replace)
	if err != nil {
		return line, fmt.Errorf("%s: %w", bug.ID, err)
	}
	hunting, stop := context.WithCancel(ctx)
	defer stop()
	s, err := campaign.Run(hunting, campaign.Options{Base: base, FailuresMax: 1,
		Execute: func(seed uint64) *campaign.Outcome { return r.Run(plan.Draw(seed)).Outcome() },
		Each: func(*campaign.Outcome) {
			if r.CPU() > cpu {
				stop()
			}
		}})
	if err != nil {
		return line, err
	}
	if line.CPUSeconds = r.CPU().Seconds(); len(s.Failed) > 0 {
		f := s.Failed[0]
		line.Found, line.Seed, line.Property, line.Detail = true, f.Seed, f.Property(), f.Failure.Detail
	}
	return line, ctx.Err()
}
