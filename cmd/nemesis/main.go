// Command nemesis injects faults into a cluster of real kvd processes, and checks the clients' history for
// linearizability. See nemesis --help.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
	"github.com/seaworthy-raft/seaworthy/verify/nemesis"
)

// Exit codes.
const (
	exitFailed = 1
	exitUsage  = 2
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// failure is an error that the user did not cause. All other errors are usage errors.
type failure struct{ error }

func (f failure) Unwrap() error { return f.error }

// run runs the command and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills the process
	p := &program{stdout: stdout, stderr: stderr}
	root := p.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	switch {
	case err == nil:
		return 0
	case errors.As(err, new(failure)):
		fmt.Fprintf(stderr, "nemesis: %v\n", err)
		return exitFailed
	}
	fmt.Fprintf(stderr, "nemesis: %v\nrun 'nemesis --help' for usage\n", err)
	return exitUsage
}

type program struct {
	stdout, stderr io.Writer
	options        nemesis.Options
	out, bug       string
	json, quiet    bool
}

func (p *program) root() *cobra.Command {
	o := &p.options
	cmd := &cobra.Command{
		Use:   "nemesis",
		Short: "Inject faults into a real cluster, and check linearizability",
		Long: `nemesis is a Jepsen-style test. It starts kvd processes on real sockets and disks, and
runs clients that write and read. Meanwhile it kills, pauses, partitions, restarts and
demotes replicas, and makes their disks fail. Some replies are dropped throughout,
and if nemesis builds kvd itself, the wall clocks jump. At the end it checks that the
history is linearizable.

Each kind of fault must show an effect, such as a new leader or a failed fsync. A kind
that has shown none by the end is repeated up to ten times, and then fails the run.

The seed decides which faults happen, but not their exact timing, so two runs of one
seed are similar and not identical.

A failed run leaves its files under --out: the clients' history (for simrun check),
and each replica's log and recordings (for simrun replay). The directory is named
seed-N, or seed-N.2 and so on if that name is taken.

Disk faults need root, and some need strace.
`,
		Example: `  nemesis                               all faults, for two minutes
  nemesis --for 1h --seed 7
  nemesis --faults kill,pause --for 10m
  nemesis --engine bbolt                with the store in a file
  nemesis --bug B074                    with a known bug, which it should find
  nemesis --list                        list the faults`,
		Args:          cobra.NoArgs,
		Version:       buildinfo.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE:          func(cmd *cobra.Command, _ []string) error { return p.runCluster(cmd.Context()) },
	}
	f := cmd.Flags()
	f.DurationVar(&o.For, "for", 2*time.Minute, "how long to run")
	f.Uint64Var(&o.Seed, "seed", 0, "seed for the choice and order of faults (default: random)")
	f.IntVar(&o.Replicas, "replicas", 3, "number of replicas")
	f.IntVar(&o.Rate, "rate", 300, "client operations per second")
	f.StringSliceVar(&o.Faults, "faults", nil,
		"names of the faults, separated by commas (default: all that this machine supports)")
	f.StringVar(&o.Program, "kvd", "", "kvd binary to run (default: built from the current source tree)")
	f.StringVar(&o.Engine, "engine", "", "storage engine of kvd: btree (the default) or bbolt")
	f.BoolVar(&o.SeparateSnapshots, "separate-snapshots", false, "run kvd with --snapshot-dir")
	f.StringVar(&p.bug, "bug", "", "id of a bug from the bug bank to build into kvd")
	f.StringVar(&p.out, "out", "nemesis-out", "directory for the files of a failed run")
	f.BoolVar(&p.quiet, "quiet", false, "do not print each fault")
	f.BoolVar(&p.json, "json", false, "print only the result, as JSON")
	list := f.Bool("list", false, "list the faults and exit")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *list {
			cmd.RunE = func(*cobra.Command, []string) error { return nemesis.List(p.stdout) }
		}
		return nil
	}
	return cmd
}

// runCluster performs one run, and keeps its files if it fails.
func (p *program) runCluster(ctx context.Context) error {
	o := &p.options
	if o.Seed == 0 {
		o.Seed = rand.Uint64N(1_000_000) + 1
	}
	if o.Replicas < 1 || o.Rate < 1 || o.For <= 0 {
		return errors.New("--replicas, --rate and --for must be more than zero")
	}
	if err := errors.Join(cli.RefuseDash("--out", p.out), cli.RefuseDash("--kvd", o.Program)); err != nil {
		return err
	}
	dir, err := filepath.Abs(filepath.Join(p.out, fmt.Sprintf("seed-%d", o.Seed)))
	if err != nil {
		return err
	}
	// A run with real processes cannot be reproduced, so the directory of an earlier one is never reused. The new
	// directory holds only this run's files, which makes it safe to remove.
	if dir, err = cli.NewDir(dir); err != nil {
		return failure{err}
	}
	repeat := p.repeatCommand()
	if err := p.buildKVD(ctx, dir); err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	story, err := os.Create(filepath.Join(dir, "story.txt"))
	if err != nil {
		return failure{err}
	}
	defer story.Close()
	fmt.Fprintf(story, "nemesis version %s\n%s\n\n", buildinfo.Version(), repeat)
	progress := io.Writer(story)
	if !p.quiet && !p.json {
		progress = io.MultiWriter(story, p.stdout)
	}
	o.Dir, o.Flags = dir, []string{"--record=DIR/recordings"}
	o.Told = func(at time.Duration, what string) { fmt.Fprintf(progress, "%9.3f s  %s\n", at.Seconds(), what) }
	r, failed := nemesis.Run(ctx, *o)
	if r == nil {
		return errors.Join(failed, os.RemoveAll(dir))
	}
	if p.json {
		if err := json.NewEncoder(p.stdout).Encode(r); err != nil {
			return failure{err}
		}
	} else {
		fmt.Fprintf(p.stdout, "seed %d, %d replicas\n%s", o.Seed, o.Replicas, r)
	}
	if failed == nil {
		return os.RemoveAll(dir)
	}
	fmt.Fprintf(story, "\n%v\n", failed)
	return failure{fmt.Errorf("%w\n%s", failed, hints(dir, repeat))}
}

// repeatCommand returns the command that repeats the run. It must be called before kvd is built, while
// options.Program is still the value of its flag.
func (p *program) repeatCommand() string {
	o := &p.options
	command := fmt.Sprintf("%s --seed %d --for %v --replicas %d --rate %d",
		cli.Program("nemesis"), o.Seed, o.For, o.Replicas, o.Rate)
	for _, flag := range []struct{ name, value string }{
		{"faults", strings.Join(o.Faults, ",")}, {"kvd", o.Program}, {"bug", p.bug}, {"engine", o.Engine},
	} {
		if flag.value != "" {
			command += " --" + flag.name + " " + cli.Quote(flag.value)
		}
	}
	if o.SeparateSnapshots {
		command += " --separate-snapshots"
	}
	return command
}

// hints returns the commands that examine the failed run in dir, and the one that repeats it.
func hints(dir, repeat string) string {
	simrun := cli.Program("simrun")
	text := "the files of this run are in " + dir + "\n"

	// A run that fails after its history has passed does not keep that.
	history := filepath.Join(dir, nemesis.HistoryFile)
	if _, err := os.Stat(history); err == nil {
		text += fmt.Sprintf("  %s check %s\n", simrun, cli.Quote(history))
	}
	return text + fmt.Sprintf("  %s replay %s\n  %s", simrun, filepath.Join(cli.Quote(dir), "replica-*", "recordings"), repeat)
}
