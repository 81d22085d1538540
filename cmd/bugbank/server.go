package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
	"github.com/seaworthy-raft/seaworthy/verify/patchset"
	"github.com/seaworthy-raft/seaworthy/verify/server/worker"
)

type serverOptions struct {
	dir          string
	base         uint64
	cpu          time.Duration
	sample, jobs int
	only         worker.Selection
	asJSON       bool
}

func serverBugs() *cobra.Command {
	var o serverOptions
	cmd := &cobra.Command{
		Use:   "server [BUG...]",
		Short: "Hunt for the bugs of the runtime in the simulation of the whole server",
		Long: `server plants each bug of the runtime in the simulation of the whole server, and runs
the seeds of a plain simrun server hunt until one fails. For each miss, it says
whether the changed code ran, and in how many seeds it changed the run's hash.

A bug is a file BUG.patch that changes one file. One build holds all the bugs behind
a switch, and a seed is rerun only with the bugs that could change it. The CPU time
is still that of a plain hunt, without the build.

The exit code is 1 if a bug is not found, or if a seed fails without any bug.`,
		Example: `  bugbank server M01 M02 --cpu 30s --json
  bugbank server --sample 30 --cpu 20s
  bugbank server --bank my-patches --cpu 45s`,
		RunE: func(cmd *cobra.Command, names []string) error {
			if o.cpu < 0 || o.sample < 0 || o.jobs < 0 {
				return errors.New("--cpu, --sample and --jobs must not be negative")
			}
			ids, err := selectPatches(o.dir, names)
			if err != nil {
				return err
			}
			if o.sample > 0 {
				ids = sampleIDs(ids, o.sample)
			}
			return cli.Internal(o.measure(cmd.Context(), ids, o.build, cmd.OutOrStdout()))
		},
	}

	f := cmd.Flags()
	f.StringVar(&o.dir, "bank", filepath.FromSlash(bugbank.ServerDir), "the `directory` with the patches")
	f.Uint64Var(&o.base, "base", 1, "the first `seed`")
	f.DurationVar(&o.cpu, "cpu", 2*time.Minute, "CPU `time` for each bug")
	f.IntVar(&o.sample, "sample", 0, "hunt for a random subset of `N` bugs, the same each time (default: all)")
	f.IntVar(&o.jobs, "jobs", 0, "number of `bugs` hunted concurrently (default: one per core)")
	f.BoolVar(&o.only.Groups, "groups", false, "run the seeds of simrun server hunt --groups")
	f.BoolVar(&o.only.Short, "short", false, "run the seeds of simrun server hunt --short")
	f.BoolVar(&o.only.Long, "long", false, "run the seeds of simrun server hunt --long")
	cmd.MarkFlagsMutuallyExclusive("groups", "short", "long")
	f.BoolVar(&o.asJSON, "json", false, "write one line of JSON per bug")
	return cmd
}

// build is the patchset.Builder for the simulation of the whole server.
func (o *serverOptions) build(ctx context.Context, dir string, replace map[string]string) (patchset.Program, error) {
	r, err := worker.Build(ctx, dir, replace)
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, seed uint64, env ...string) (patchset.Run, error) {
		run, err := r.RunContext(ctx, o.only.Draw(seed), env...)
		if err != nil {
			return patchset.Run{}, err
		}
		return patchset.Run{
			Property: string(run.Property),
			Detail:   run.Detail,
			Hash:     run.Hash,
			Exact:    run.Exact,
			CPU:      run.CPU,
		}, nil
	}, nil
}

// serverHunt is a finished hunt.
type serverHunt struct {
	result patchset.Result
	err    error
}

// measure hunts for the bugs, and writes their results in the order of ids.
func (o *serverOptions) measure(ctx context.Context, ids []string, builder patchset.Builder, out io.Writer) error {
	var patches []patchset.Patch
	for _, id := range ids {
		p, err := loadPatch(o.dir, id)
		if err != nil {
			return fmt.Errorf("%s.patch: %w", id, err)
		}
		patches = append(patches, p)
	}

	tmp, err := os.MkdirTemp("", "bugbank-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	set, err := patchset.Build(ctx, ".", tmp, patches, builder)
	if err != nil {
		return err
	}

	return o.huntAll(ctx, ids, set, out)
}

// huntAll writes each result when it arrives. A patch that does not compile is an error, but the other hunts continue.
func (o *serverOptions) huntAll(ctx context.Context, ids []string, set *patchset.Set, out io.Writer) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	var problems []error
	missed := 0
	failsClean := map[uint64]bool{}
	pool.Run(ctx, pool.Options{Workers: o.jobs, Jobs: uint64(len(ids))}, func(n uint64) (h serverHunt) {
		h.result, h.err = set.Hunt(ctx, int(n), o.base, o.cpu)
		return h
	}, func(n uint64, h serverHunt) (more bool) {
		if ctx.Err() != nil {
			return false
		}
		if h.err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", ids[n], h.err))
			return true
		}

		if err := o.write(out, newServerLine(ids[n], h.result)); err != nil {
			stop(err)
			return false
		}
		if !h.result.Found {
			missed++
		}
		for _, seed := range h.result.FailsClean {
			failsClean[seed] = true
		}
		return true
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	if missed > 0 {
		problems = append(problems, fmt.Errorf("%d of %d bugs were not found", missed, len(ids)))
	}
	if len(failsClean) > 0 {
		seeds := slices.Sorted(maps.Keys(failsClean))
		problems = append(problems, fmt.Errorf("the seeds %v fail without any bug, and did not count as finds", seeds))
	}
	return errors.Join(problems...)
}

func (o *serverOptions) write(out io.Writer, line serverLine) error {
	if o.asJSON {
		return hunt.WriteLine(out, line)
	}
	_, err := fmt.Fprintln(out, line)
	return err
}

// serverLine is the result for one bug, and a line of --json. See patchset.Result for the counts.
type serverLine struct {
	Bug        string  `json:"row"`
	Found      bool    `json:"found"`
	Seed       uint64  `json:"seed,omitempty"`
	Property   string  `json:"property,omitempty"`
	Detail     string  `json:"detail,omitempty"`
	CPUSeconds float64 `json:"cpu_seconds"`
	// Lacking is "situation", "check" or "unknown" for a miss, and Reason gives the evidence. "check" means only that
	// a hash has changed.
	Lacking         string   `json:"lacking,omitempty"`
	Reason          string   `json:"reason,omitempty"`
	Seeds           int      `json:"seeds"`
	Reached         int      `json:"reached"`
	Rerun           int      `json:"rerun"`
	Differed        int      `json:"differed"`
	FailsWithoutBug []uint64 `json:"fails_without_bug,omitempty"`
	OwnBuild        string   `json:"own_build,omitempty"`
}

func newServerLine(id string, r patchset.Result) serverLine {
	line := serverLine{
		Bug:             id,
		Found:           r.Found,
		Seed:            r.Seed,
		Property:        r.Property,
		Detail:          r.Detail,
		CPUSeconds:      r.CPU.Seconds(),
		Seeds:           r.Seeds,
		Reached:         r.Reached,
		Rerun:           r.Rerun,
		Differed:        r.Differed,
		FailsWithoutBug: r.FailsClean,
		OwnBuild:        r.OwnBuild,
	}
	if !r.Found {
		line.Lacking, line.Reason = explainMiss(r)
	}
	return line
}

func explainMiss(r patchset.Result) (lacking, reason string) {
	seeds := r.Seeds - len(r.FailsClean)
	switch {
	case seeds == 0:
		return "unknown", "every seed fails without the bug"
	case r.Inexact:
		return "unknown", "runs do not repeat exactly with this toolchain"
	case r.Differed > 0:
		return "check", fmt.Sprintf("this means only that the hash changed in %d of %d seeds; the situation may be lacking instead",
			r.Differed, seeds)
	case r.OwnBuild != "":
		return "situation", fmt.Sprintf("none of %d seeds behaved differently", seeds)
	case r.Reached == 0:
		return "situation", fmt.Sprintf("the changed code never ran in %d seeds", seeds)
	}
	return "situation", fmt.Sprintf("the changed code ran in %d of %d seeds, but changed no hash", r.Reached, seeds)
}

func (l serverLine) String() string {
	text := fmt.Sprintf("%s  not found in %.0f CPU s; lacking: %s (%s)", l.Bug, l.CPUSeconds, l.Lacking, l.Reason)
	if l.Found {
		text = fmt.Sprintf("%s  found in %.1f CPU s by seed %d: %s", l.Bug, l.CPUSeconds, l.Seed, l.Property)
	}
	if l.OwnBuild != "" {
		text += "; built separately, because " + l.OwnBuild
	}
	return text
}
