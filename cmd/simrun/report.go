package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

func (c *commands) reportCommand() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "report DIR|SEED",
		Short: "Write an HTML page that explains a run",
		Long: `report replays a run and writes one self-contained HTML file. The page shows which
property was violated, when and by which replica, the timeline that led to it,
what the clients saw, and every message around the failure, step by step.

The directory of a failing seed already contains this page as report.html. Use
report to write it again, or to get a page for a passing run. docs/testing/simulator.md
explains each section. The exit code is that of the run.

For a failure of simrun server or simrun program, the page shows the plan and the
machines' logs.`,
		Example: `  simrun report ` + outDir + `/seed-42
  simrun report 42 --out 42.html`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if name != "" { // Fail now, not after a long build.
				if err := hunt.CheckDir(filepath.Dir(name)); err != nil {
					return err
				}
			}
			return c.do(func(ctx context.Context) error { return c.explain(ctx, args[0], name) })
		},
	}
	cmd.Flags().StringVar(&name, "out", "", "write the page to this `file` (default: report.html in the run's directory)")
	return cmd
}

// explain replays a run, writes its report, and prints the outcome. name is the report's file, or "" for the default.
func (c *commands) explain(ctx context.Context, target, name string) error {
	r, err := c.subject.replay(ctx, target, showNothing)
	if err != nil {
		return err
	}
	out := r.outcome()
	if was := out.Recorded; was != nil && was.Property != "" && !r.violates() && out.Verdict != was.Verdict {
		return notFailing(out, target) // Keep the existing page, which shows the failure.
	}

	switch {
	case name != "":
	case out.Recorded != nil:
		name = filepath.Join(out.Folder, hunt.ReportName)
	default:
		name = filepath.Join(outDir, hunt.SeedFolder(out.Seed)+".html")
	}
	if err := writePage(r, name); err != nil {
		return err
	}
	if err := c.printRun(out); err != nil || c.json {
		return err
	}
	return cli.Internal(c.print("  explained in " + name + "\n"))
}

// writePage writes the report for a run. It replaces an earlier report, but no other file.
func writePage(r finishedRun, name string) error {
	if there, err := filepath.EvalSymlinks(name); err == nil {
		name = there
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: choose another name for the page", name)
	}
	if err := hunt.CheckDir(filepath.Dir(name)); err != nil {
		return err
	}
	if err := checkReportFile(name); err != nil {
		return err
	}
	if err := cli.ReplaceFile(name, r.writeReport); err != nil {
		return cli.Internal(fmt.Errorf("%s was not written: %w", name, err))
	}
	return nil
}
