package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/cli/output"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/fateline"
)

func (p *program) report() *cobra.Command {
	name, focus := "", ""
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
		RunE: func(cmd *cobra.Command, args []string) error {
			if c := p.plansOf(args[0]); c != nil {
				if err := c.refuseFlags(cmd, "focus"); err != nil {
					return err
				}
				return c.reportPlan(args[0], name)
			}
			s, err := targetWith(args[0], focus)
			if err != nil {
				return err
			}
			file := s.ReportName(outDir)
			if name != "" {
				file = name
			}
			return p.explain(s, file)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&name, "out", "", "write the page to this `file` (default: report.html in the run's directory)")
	f.StringVar(&focus, "focus", "", "the `features` given to the hunt that found the seed")
	return cmd
}

// reportFile resolves the name of a page, and checks that it may be written, so that a command fails before its run.
func reportFile(name string) (string, error) {
	if there, err := filepath.EvalSymlinks(name); err == nil {
		name = there
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file: choose another name for the page", name)
	}
	if err := campaign.CheckDir(filepath.Dir(name)); err != nil {
		return "", err
	}
	return name, checkReportFile(name)
}

// explain executes a run, writes its report to the file name, and prints the outcome.
func (p *program) explain(s *campaign.Single, name string) error {
	name, err := reportFile(name)
	if err != nil {
		return err
	}
	out, err := s.Run()
	if err != nil {
		return err
	}
	if s.Repro != nil && s.Repro.Property != "" && out.Result.Failure == nil && out.Verdict != s.Repro.Verdict {
		return notFailing(s, s.Folder) // Keep the existing page, which shows the failure.
	}
	if err := writePage(s, out, name); err != nil {
		return err
	}
	p.code = out.ExitCode
	if p.json {
		return cli.Internal(campaign.WriteLine(p.stdout, out.Line()))
	}
	if err := out.WriteText(p.stdout, styleFor(p.stdout)); err != nil {
		return cli.Internal(err)
	}
	_, err = fmt.Fprintf(p.stdout, "  explained in %s\n", name)
	return cli.Internal(err)
}

// writePage writes the report for a run. It includes the result of simrun fate if the run's directory has one.
func writePage(s *campaign.Single, out *campaign.SingleOutcome, name string) error {
	if err := checkReportFile(name); err != nil {
		return err
	}
	if kept := fateline.Kept(s); kept != nil && out.Repeated() {
		out.Fate = kept.Shown()
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	if err := output.Replace(name, func(w io.Writer) error { return s.Explain(w, out) }); err != nil {
		return cli.Internal(fmt.Errorf("%s was not written: %w", name, err))
	}
	return nil
}
