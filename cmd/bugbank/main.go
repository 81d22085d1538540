// Command bugbank puts the known bugs under testdata/bugs into simrun, one at a time, and
// checks whether the simulator finds them. It is for work on the simulator; run it at the
// root of the module.
package main

import (
	"bytes"
	"context"
	gobuildinfo "debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/output"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stderr))
}

// exitFailed means that something is wrong with the bank or with the code that it is for,
// or that the command could not be completed.
const exitFailed = 1

// run runs the command and returns its exit code.
func run(ctx context.Context, args []string, stderr io.Writer) int {
	if err := campaign.CheckEnvironment(); err != nil {
		fmt.Fprintf(stderr, "bugbank: %v\n", err)
		return campaign.ExitUsage
	}
	root := root()
	root.SetArgs(args)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	var exit *exec.ExitError
	var internal internalError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		// A program that was run, such as the go command.
		fmt.Fprintf(stderr, "bugbank: %v\n", err)
		return exit.ExitCode()
	case errors.As(err, &internal):
		fmt.Fprintf(stderr, "bugbank: %v\n", err)
		return exitFailed
	}
	fmt.Fprintf(stderr, "bugbank: %v\nrun '%s --help' for usage\n", err, cmd.CommandPath())
	return campaign.ExitUsage
}

// internalError is an error that the user did not cause; all others are about usage.
type internalError struct{ error }

func (e internalError) Unwrap() error { return e.error }

func internal(err error) error {
	if err == nil {
		return nil
	}
	return internalError{err}
}

func root() *cobra.Command {
	root := &cobra.Command{
		Use:   "bugbank",
		Short: "Check whether the simulator finds known bugs",
		Long: `bugbank puts known bugs back into the code, one at a time, and checks whether
the simulator finds them. A row is one bug of the bank, such as B040.

Exit codes: 0 success, 1 something is wrong with the bank, or a seed fails
without the bug too, 2 wrong usage. If a program that bugbank runs fails, such
as the go command, bugbank returns its exit code.`,
		Version:       buildinfo.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.AddCommand(check(), build(), hunt(), table(), shrink(), ablate(), replay(), branches(), mutants())
	return root
}

// openBank opens the bank. If there is none here, that is a mistake of the user; if it
// cannot be read, it is not.
func openBank() (*bugbank.Bank, error) {
	dir := filepath.FromSlash(bugbank.Dir)
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("%w (run bugbank at the root of the module)", err)
	}
	b, err := bugbank.Open(".", dir)
	return b, internal(err)
}

func open(names []string) ([]*bugbank.Bug, error) {
	b, err := openBank()
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return b.Bugs, nil
	}
	var rows []*bugbank.Bug
	for _, n := range names {
		r, err := b.Bug(n)
		if err != nil {
			return nil, err
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// openBugs is open without the controls, in which there is nothing to find, for hunts of so much CPU time each.
func openBugs(names []string, cpu time.Duration) ([]*bugbank.Bug, error) {
	if cpu <= 0 {
		return nil, fmt.Errorf("--cpu %v: must be more than zero", cpu)
	}
	rows, err := open(names)
	if err != nil {
		return nil, err
	}
	if rows = slices.DeleteFunc(slices.Clone(rows), (*bugbank.Bug).Control); len(rows) == 0 {
		return nil, fmt.Errorf("%v are controls, in which there is nothing to find", names)
	}
	return rows, nil
}

// scratch makes a temporary folder for builds; done removes it.
func scratch() (dir string, done func(), err error) {
	dir, err = os.MkdirTemp("", "bugbank-")
	return dir, func() { _ = os.RemoveAll(dir) }, internal(err)
}

func check() *cobra.Command {
	return &cobra.Command{
		Use:   "check [ROW...]",
		Short: "Check that every patch applies exactly and compiles",
		RunE: func(cmd *cobra.Command, names []string) error {
			rows, err := open(names)
			if err != nil {
				return err
			}
			dir, done, err := scratch()
			if err != nil {
				return err
			}
			defer done()
			return internal(bugbank.CheckAll(cmd.Context(), rows, dir))
		},
	}
}

func build() *cobra.Command {
	dir := "."
	cmd := &cobra.Command{
		Use:     "build ROW",
		Short:   "Build simrun with a bug in it",
		Example: "  bugbank build B040 --out /tmp && /tmp/simrun-B040 hunt --seeds 2000",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			rows, err := open(names)
			if err != nil {
				return err
			}
			name := filepath.Join(dir, "simrun-"+rows[0].ID)
			if err := output.CheckFile(name, "a simrun binary", isSimrun); err != nil {
				return err
			}
			tmp, done, err := scratch()
			if err != nil {
				return err
			}
			defer done()
			program, err := rows[0].Build(cmd.Context(), tmp)
			if err != nil {
				return internal(err)
			}
			text, err := os.ReadFile(program)
			if err != nil {
				return internal(err)
			}
			if err := os.WriteFile(name, text, 0o755); err != nil {
				return internal(err)
			}
			fmt.Println(name)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "out", dir, "`folder` for the program")
	return cmd
}

// isSimrun reports whether content is an executable built from cmd/simrun.
func isSimrun(content []byte) bool {
	info, err := gobuildinfo.Read(bytes.NewReader(content))
	return err == nil && strings.HasSuffix(info.Path, "/cmd/simrun")
}

func hunt() *cobra.Command {
	o := bugbank.CampaignOptions{}
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "hunt [ROW...]",
		Short: "Run seeds until they find the bugs, and print a table",
		Long: `hunt builds simrun with the bug of each row, runs seeds from each base on until
one fails. The first find of a row leaves a folder, and is replayed from that.

A seed that fails without the bug too does not count: the hunt goes on after it,
and the exit code is 1, because such a seed shows a mistake in the code or a
false alarm of the simulator. Several rows are hunted at the same time, one per
core, each with one worker, so that the CPU seconds of each hunt can be compared.`,
		Example: `  bugbank hunt
  bugbank hunt B040 B041 --bases 1,100001 --seeds 500
  bugbank hunt --json > finds.jsonl`,
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range []string{"seeds", "cpu"} {
				if f := cmd.Flags().Lookup(name); f.Changed && (f.Value.String() == "0" || f.Value.String() == "0s") {
					return fmt.Errorf("--%s %s: nothing would be hunted", name, f.Value)
				}
			}
			rows, err := open(names)
			if err != nil {
				return err
			}
			if err := o.Check(rows); err != nil {
				return err
			}
			dir, done, err := scratch()
			if err != nil {
				return err
			}
			defer done()
			o.Each = func(r *bugbank.Bug, f *bugbank.Detection) error {
				what := "not found"
				if f.Found {
					what = "found by " + f.Check.Verdict + " " + f.Check.Property
				}
				fmt.Fprintf(os.Stderr, "%s from %d: %s after %d seeds, %.1f s of CPU\n", r.ID, f.Base, what, f.Seeds, f.CPUSeconds)
				for _, s := range f.FailsWithoutBug {
					fmt.Fprintf(os.Stderr, "  seed %d fails without the bug too: %s\n", s.Seed, s.Check)
				}
				if asJSON {
					return campaign.WriteLine(os.Stdout, f)
				}
				return nil
			}
			table, err := bugbank.HuntAll(cmd.Context(), rows, dir, o)
			if table == nil {
				return internal(err)
			}
			if !asJSON {
				err = errors.Join(err, table.Write(os.Stdout))
			}
			return internal(err)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	o.Bases = []uint64{1, 100_001, 200_001, 300_001, 400_001}
	f.Var((*seeds)(&o.Bases), "bases", "first `seeds`, one hunt each")
	f.Uint64Var(&o.Seeds, "seeds", 0, "maximum number of `seeds` per hunt (default: that of the row)")
	f.DurationVar(&o.CPU, "cpu", 0, "maximum CPU `time` per hunt, such as 90s; the last seeds may exceed it (default: no limit)")
	f.IntVar(&o.Parallel, "parallel", 0, "number of `rows` hunted at the same time (default: one per core)")
	f.IntVar(&o.Jobs, "jobs", 0, "number of `workers` per hunt (default: one, or one per core if rows are hunted one by one)")
	f.BoolVar(&o.Focus, "focus", false, "give every scenario the features that the row needs")
	f.BoolVar(&o.Both, "both", false, "hunt twice from each base: with --focus and without")
	f.StringVar(&o.Dir, "out", "simrun-out", "`folder` for the output of failing seeds")
	f.DurationVar(&o.Limit, "limit", 30*time.Minute, "maximum real time of one hunt; 0 means no limit")
	f.BoolVar(&asJSON, "json", false, "write the result of each hunt as one JSON object per line, for bugbank table")
	return cmd
}

// seeds is a flag with numbers separated by commas.
type seeds []uint64

func (s *seeds) Type() string { return "seeds" }

func (s *seeds) String() string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint([]uint64(*s)), " ", ","), "[]")
}

func (s *seeds) Set(text string) error {
	*s = nil
	for _, word := range strings.Split(text, ",") {
		n, err := strconv.ParseUint(word, 10, 64)
		if err != nil {
			return err
		}
		*s = append(*s, n)
	}
	return nil
}

func table() *cobra.Command {
	known, small := false, ""
	cmd := &cobra.Command{
		Use:   "table FINDS...",
		Short: "Make the Markdown table from the output of hunt --json",
		Example: `  bugbank hunt --both --json > finds.jsonl
  bugbank shrink --json > small.jsonl
  bugbank table finds.jsonl --shrunk small.jsonl > docs/bugs.md
  bugbank table finds.jsonl --known > campaign/known.txt`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, names []string) error {
			b, err := openBank()
			if err != nil {
				return err
			}
			var lines bytes.Buffer
			for _, n := range names {
				text, err := os.ReadFile(n)
				if err != nil {
					return err
				}
				lines.Write(text)
			}
			t, err := bugbank.ReadTable(b, &lines)
			if err != nil {
				return err
			}
			if small != "" {
				text, err := os.ReadFile(small)
				if err == nil {
					err = t.ReadSmall(bytes.NewReader(text))
				}
				if err != nil {
					return fmt.Errorf("--shrunk wants the output of bugbank shrink --json: %w", err)
				}
			}
			if known {
				return internal(t.WriteKnown(os.Stdout))
			}
			return internal(t.WriteMarkdown(os.Stdout))
		},
	}
	cmd.Flags().StringVar(&small, "shrunk", "", "`file` with the output of shrink --json, for the last column")
	cmd.Flags().BoolVar(&known, "known", false, "write how many seeds each bug takes without a focus, for the summaries of hunts")
	return cmd
}

func replay() *cobra.Command {
	return &cobra.Command{
		Use:   "replay FOLDER [-- FLAG...]",
		Short: "Replay a failing seed with the bug that it was found with",
		Example: `  bugbank replay simrun-out/B040-seed-17
  bugbank replay simrun-out/B040-seed-17 -- --trace`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			repro, err := campaign.ReadRepro(args[0])
			if err != nil {
				return err
			}
			if repro.Overlay == "" {
				return fmt.Errorf("%s was made without an overlay; use simrun replay %s", args[0], args[0])
			}
			rows, err := open([]string{repro.Overlay})
			if err != nil {
				return err
			}
			dir, done, err := scratch()
			if err != nil {
				return err
			}
			defer done()
			program, err := rows[0].Build(cmd.Context(), dir)
			if err != nil {
				return internal(err)
			}
			run := exec.CommandContext(cmd.Context(), program, append([]string{"replay"}, args...)...)
			run.Stdin, run.Stdout, run.Stderr = os.Stdin, os.Stdout, os.Stderr
			return internal(run.Run())
		},
	}
}
