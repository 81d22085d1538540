package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// workerHunt holds the options and the state of a hunt with workers.
type workerHunt struct {
	*workerCommands
	options campaign.Options
	twice   bool
	runs    int

	runner *runner.Runner
	failed sync.Map        // from a seed to its *runner.Run, until it is reported
	shown  map[string]bool // the kinds of failure that have been reported in full
	firsts []*runner.Run   // the first run of each kind
	dirs   []string        // of those
}

func (c *workerCommands) huntCommand() *cobra.Command {
	h := &workerHunt{workerCommands: c, shown: map[string]bool{}}
	o := &h.options
	var shard string
	cmd := &cobra.Command{
		Use:   "hunt",
		Short: "Search many seeds for a failure, on all cores",
		Long: `hunt runs consecutive seeds, each in its own process. Without --seeds and --for it
runs until it is interrupted. One seed in twenty is run twice, to check that runs
repeat. Each failing seed gets a directory with its plan, and a timeline with the
machines' logs. At the end, hunt shrinks the first run of each kind of failure.

Without a terminal, hunt prints its progress every 30 seconds.

A run may take 3 minutes and, on Linux, 4 GiB each of memory and disk;
SEAWORTHY_WORKER_MIB changes that size. Time does not count while the hunt is
suspended or, on Linux, while the run waits for a core or the disk. A run that
needs more violates the property No Crash. Shrinking may take 3 minutes for each
100 runs, and then saves the smallest plan so far. If something else kills a run's
process, or ulimit -v denies it memory, the hunt stops with exit code 2.

--shard works as for simrun hunt: it runs a part of --seeds and can resume, and
simrun merge combines the parts. All shards need the same source, at the same path,
and the same Go release.`,
		Example: c.examples("hunt --seeds 2000\nhunt --base 1000000 --for 10m\nhunt --seeds 300 --twice\nhunt --seeds 100000 --shard 3/8"),
		Args:    noArguments("--seeds"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkHuntFlags(cmd, o, shard); err != nil {
				return err
			}
			var err error
			o.Shard, err = c.shardOf(shard)
			if err != nil {
				return err
			}
			if err := errors.Join(o.Check(), campaign.CheckDir(o.Dir)); err != nil {
				return err
			}
			return c.withRunner(h.search)
		},
	}
	huntFlags(cmd, o, &shard)
	f := cmd.Flags()
	f.BoolVar(&h.twice, "twice", false, "run every seed twice")
	f.IntVar(&h.runs, "shrink", workerShrinkRuns, "`number` of runs to spend on shrinking each kind of failure")
	return cmd
}

func (h *workerHunt) execute(seed uint64) *campaign.Outcome {
	run := h.runner.Run(h.subject.draw(seed))
	if h.runner.Inexact == nil && (h.twice || seed%20 == 0) {
		h.runner.Repeat(run)
	}
	if learner, ok := h.subject.(interface{ note(*runner.Run) }); ok {
		learner.note(run)
	}
	out := run.Outcome()
	if out.Failed() {
		h.failed.Store(seed, run)
	}
	return out
}

func (h *workerHunt) search(ctx context.Context, r *runner.Runner) error {
	o, line := h.options, newStatusLine(h.stderr, h.json)
	var broken error
	h.runner, o.Execute, o.Executor = r, h.execute, r.Identity
	o.Each = func(out *campaign.Outcome) {
		line.clear()
		broken = errors.Join(broken, h.report(out))
	}
	if !line.on && !h.json {
		fmt.Fprintf(h.stderr, "simrun: %s\n", o.String())
	}
	if test, ok := h.subject.(*programSubject); ok && !h.json {
		defer test.describeFaults(h.stderr)
	}
	o.Progress = func(s *campaign.Summary) {
		line.progress(func() string {
			return fmt.Sprintf("%s seeds, %d failed, %s requests", humanize.Comma(int64(s.Seeds)), s.Failures, humanize.Comma(int64(s.Operations)))
		})
	}
	o.GoesOn = h.resuming
	s, err := campaign.Run(ctx, o)
	line.clear()
	if err != nil {
		return err
	}
	if s.Interrupted { // a failure may have been waiting for an earlier seed, which has not ended
		for _, run := range h.failed.Range {
			broken = errors.Join(broken, h.report(run.(*runner.Run).Outcome()))
		}
	}
	for i, run := range h.firsts {
		h.saveDisks(ctx, r, run, h.dirs[i])
		if h.runs > 0 && h.dirs[i] != "" && run.Property != engine.Determinism && run.Property != engine.ValidTest && ctx.Err() == nil {
			limited, cancel := withLimit(ctx, shrinkTime(h.runs, workerShrinkRuns, workerShrinkTime))
			broken = errors.Join(broken, h.shrinkRun(limited, r, run, filepath.Join(h.dirs[i], campaign.SmallName), h.runs))
			cancel()
		}
	}
	return cli.Internal(errors.Join(broken, s.NotSaved, h.workerResult(s)))
}

func (h *workerHunt) report(out *campaign.Outcome) error {
	if value, failed := h.failed.LoadAndDelete(out.Seed); failed {
		run := value.(*runner.Run)
		h.save(run, out, h.folder(h.options.Dir, out.Seed))
		if kind := out.Fingerprint(); !h.shown[kind] {
			h.shown[kind], h.firsts, h.dirs = true, append(h.firsts, run), append(h.dirs, out.Folder)
			return h.print(out)
		}
	}
	if h.json {
		return campaign.WriteLine(h.stdout, out.Line())
	}
	if out.Failed() {
		_, err := fmt.Fprint(h.stdout, out.BriefText(styleFor(h.stdout)))
		return err
	}
	return nil
}
