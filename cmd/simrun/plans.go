package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/cli/output"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

// The commands replay, shrink and report also accept what simrun server and simrun program have saved.

// plansOf returns the commands for the plan that target names, or nil if target is neither a plan nor its directory.
func (p *program) plansOf(target string) *workerCommands {
	switch isPlan, ofTest := runner.Sniff(target); {
	case ofTest:
		return newWorkerCommands(p, "program", new(programSubject))
	case isPlan:
		return newWorkerCommands(p, "server", new(serverSubject))
	}
	return nil
}

// refuseFlags returns an error if the user has set one of the named flags, which a plan has no use for.
func (c *workerCommands) refuseFlags(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s does not apply to a plan of simrun %s", name, c.name)
		}
	}
	return nil
}

// checkSimulated returns an error that says what to do if target holds a failure of real processes.
func checkSimulated(target string) error {
	if _, err := os.Stat(filepath.Join(target, "story.txt")); err == nil {
		return fmt.Errorf("%s holds a run of nemesis on real processes, which cannot be replayed; "+
			"read its story.txt, or give its history to simrun check", target)
	}
	return nil
}

// planDir returns the directory of a plan, given that or its file.
func planDir(target string) string {
	if info, err := os.Stat(target); err == nil && !info.IsDir() {
		return filepath.Dir(target)
	}
	return target
}

// reportPlan runs a plan, and writes its page to the file name, or beside the plan if that is empty.
func (c *workerCommands) reportPlan(target, name string) error {
	plan, saved, err := c.subject.load(target)
	if err != nil {
		return err
	}
	name, err = reportFile(cmp.Or(name, filepath.Join(planDir(target), runner.ReportName)))
	if err != nil {
		return err
	}

	return c.withRunner(func(ctx context.Context, r *runner.Runner) error {
		run, err := r.RunContext(ctx, plan)
		if err != nil {
			return err
		}
		if saved.Property != "" && run.Property == "" { // an existing page shows the failure
			return fmt.Errorf("%s does not fail with this code; its %s has the saved run", target, runner.TimelineName)
		}

		outcome := run.Outcome()
		outcome.Command = workerReplayCommand(c.name, target)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := output.Replace(name, func(w io.Writer) error { return run.WriteReport(w, outcome.Command) }); err != nil {
			return cli.Internal(fmt.Errorf("%s was not written: %w", name, err))
		}
		if err := c.finish(run, outcome, false); err != nil || c.json {
			return err
		}
		return cli.Internal(c.program.print("  explained in " + name + "\n"))
	})
}
