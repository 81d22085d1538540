package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

func (p *program) report() *cobra.Command {
	name, focus := "", ""
	cmd := &cobra.Command{
		Use:   "report FOLDER|SEED",
		Short: "Write a page that explains a run",
		Long: `report repeats a run and writes one HTML file that explains it: what was violated,
where, when and by whom, what led to it, what the clients saw, and every message
around it, step by step. The page needs no network and no other file.

A failing seed has such a page in its folder already. report makes it again, and
makes one for a run that passes too. docs/report.md says what each part shows.
The exit code is that of the run.`,
		Example: `  simrun report ` + outDir + `/seed-42
  simrun report 42 --out 42.html`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			s, err := targetWith(args[0], focus)
			if err != nil {
				return err
			}
			file := s.ReportName(outDir)
			if name == "-" {
				return errors.New("--out -: the page goes to a file")
			}
			if name != "" {
				file = name
			}
			return p.explain(s, file)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&name, "out", "", "write the page to this `file` (default: report.html in the folder of the run)")
	f.StringVar(&focus, "focus", "", "`features`, as in the hunt that found the seed")
	return cmd
}

// explain does a run, writes the page about it, and prints the outcome.
func (p *program) explain(s *campaign.Single, name string) error {
	if there, err := filepath.EvalSymlinks(name); err == nil {
		name = there
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no file: name one for the page", name)
	}
	if err := campaign.CheckDir(filepath.Dir(name)); err != nil { // now, and not after the run
		return err
	}
	if err := checkReportFile(name); err != nil {
		return err
	}
	out, err := s.Run()
	if err != nil {
		return err
	}
	if s.Repro != nil && s.Repro.Property != "" && out.Result.Failure == nil && out.Verdict != s.Repro.Verdict { // the page that is there tells more
		return notFailing(s, s.Folder)
	}
	if err := writePage(s, out, name); err != nil {
		return err
	}
	p.code = out.ExitCode
	if p.json {
		return internal(campaign.WriteLine(p.stdout, out.Line()))
	}
	if err := out.WriteText(p.stdout, styleFor(p.stdout)); err != nil {
		return internal(err)
	}
	_, err = fmt.Fprintf(p.stdout, "  explained in %s\n", name)
	return internal(err)
}

// writePage writes the page about a run, with its fate if that is in its folder.
func writePage(s *campaign.Single, out *campaign.SingleOutcome, name string) error {
	if err := checkReportFile(name); err != nil {
		return err
	}
	if kept := keptFate(s); kept != nil && out.Repeated() {
		out.Fate = kept.shown()
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	// A page that cannot be written whole does not take the place of an older one.
	part, err := os.OpenFile(name+".part-"+rand.Text()[:8], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	err = s.Explain(part, out)
	if closeErr := part.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(part.Name(), name)
	}
	if err != nil {
		_ = os.Remove(part.Name())
		return internal(fmt.Errorf("%s was not written: %w", name, err))
	}
	return nil
}
