package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// A simulation is what the workers of package engine run: our server, or a user's program.
type simulation interface {
	// name is that of its command.
	name() string
	// load reads a saved plan, which may select what build builds.
	load(name string) (engine.Plan, runner.Record, error)
	build(ctx context.Context, tmp string) (*runner.Runner, error)

	// The following methods may be called after build.

	draw(seed uint64) engine.Plan
	// note is called with each run of a hunt, from several goroutines.
	note(*runner.Run)
	// folder names the directory of a failing seed, and runCommand returns the command that runs a seed.
	folder(seed uint64) string
	runCommand(seed uint64) string
	// savesDisks reports whether that directory gets the machines' files.
	savesDisks() bool
}

// planSubject runs the plans of a simulation, each in a worker process. It builds the worker when it first needs it.
type planSubject struct {
	*program
	simulation simulation
	twice      bool // whether a hunt runs every seed twice

	runner *runner.Runner // nil until it is built
	tmp    string         // holds the worker
}

// planCommands returns the command of a simulation, and its subcommands.
func (p *program) planCommands(s simulation) (*cobra.Command, *commands) {
	subject := &planSubject{program: p, simulation: s}
	c := newCommands(p, subject)
	c.hunt.Long += `
All shards need the same source, at the same path, and the same Go release.

Each seed runs in its own process. The directory of a failing seed has its plan,
and a timeline with the machines' logs.

A run may take 3 minutes and, on Linux, 4 GiB each of memory and disk;
SEAWORTHY_WORKER_MIB changes that size. Time does not count while the hunt is
suspended or, on Linux, while the run waits for a core or the disk. A run that
needs more violates the property No Crash. Shrinking may take 3 minutes for each
100 runs, and then saves the smallest plan so far. If something else kills a run's
process, or ulimit -v denies it memory, the hunt stops with exit code 2.`
	c.hunt.Flags().BoolVar(&subject.twice, "twice", false, "run every seed twice")

	c.replay.Use = "replay DIR|PLAN"
	c.replay.Short = "Repeat a saved run, or run an edited plan"
	c.replay.Long = `replay runs a plan.json on the current source. With unchanged source and the same Go
release, the run repeats exactly. Any change to the code also changes the order of
goroutines, so a replay that passes with another hash proves little, and exits
with code 7: hunt again. Remove "hash" from a plan that you have edited.`

	parent := &cobra.Command{Use: s.name(), Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	parent.AddCommand(c.hunt, c.run, c.replay, c.shrink)
	return parent, c
}

// examples puts the command of a simulation before each line.
func examples(s simulation, lines string) string {
	prefix := "  simrun " + s.name() + " "
	return prefix + strings.ReplaceAll(lines, "\n", "\n"+prefix)
}

func (s *planSubject) shrinkBudget() shrinkBudget {
	return shrinkBudget{attempts: 500, huntAttempts: 100, huntTime: 3 * time.Minute}
}

// build builds the worker, unless that is done.
func (s *planSubject) build(ctx context.Context) error {
	if s.runner != nil {
		return nil
	}
	var err error
	s.tmp, err = os.MkdirTemp("", "simrun-")
	if err != nil {
		return cli.Internal(err)
	}

	line := newStatusLine(s.stderr, s.json)
	line.show("building the simulation; the first time takes about a minute")
	r, err := s.simulation.build(ctx, s.tmp)
	line.clear()
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	s.runner = r
	s.warnIfInexact(r.Inexact)
	if r.Fallback != "" {
		fmt.Fprintln(s.stderr, "simrun:", r.Fallback)
	}
	return nil
}

func (p *program) warnIfInexact(reason error) {
	if reason != nil {
		fmt.Fprintf(p.stderr, "simrun: runs will not repeat exactly: %v\n", reason)
	}
}

func (s *planSubject) close() {
	if s.runner != nil {
		s.runner.Close()
	}
	_ = os.RemoveAll(s.tmp) // it is a temporary directory, or ""
}

func (s *planSubject) prepareHunt(ctx context.Context, o *hunt.Options) error {
	if err := s.build(ctx); err != nil {
		return err
	}

	saved := map[string]bool{} // the kinds of failure whose machines' files are saved
	o.Executor = s.runner.Identity
	o.Execute = func(running context.Context, seed uint64) *hunt.Outcome {
		run, err := s.runner.RunContext(running, s.simulation.draw(seed))
		if err != nil {
			return nil
		}
		if s.runner.Inexact == nil && (s.twice || seed%20 == 0) {
			s.runner.Repeat(running, run)
		}
		s.simulation.note(run)

		r := s.finished(run)
		r.out.Save = func(parent string) {
			r.save(filepath.Join(parent, s.simulation.folder(seed)))
			if kind := r.out.Fingerprint(); !saved[kind] {
				saved[kind] = true
				r.saveDisks(ctx)
			}
		}
		return r.out.Outcome
	}
	return nil
}

func (s *planSubject) runSeed(ctx context.Context, seed uint64, dir string, show detail) (finishedRun, error) {
	if err := s.build(ctx); err != nil {
		return nil, err
	}
	r, err := s.execute(ctx, s.simulation.draw(seed), show)
	if err != nil {
		return nil, err
	}
	if r.violates() && dir != "" {
		r.save(filepath.Join(dir, s.simulation.folder(seed)))
		r.saveDisks(ctx)
	}
	return r, nil
}

func (s *planSubject) replay(ctx context.Context, target string, show detail) (finishedRun, error) {
	p, record, err := s.simulation.load(target)
	if err != nil {
		return nil, err
	}
	if err := s.build(ctx); err != nil {
		return nil, err
	}
	r, err := s.execute(ctx, p, show)
	if err != nil {
		return nil, err
	}

	out := r.out
	out.Recorded = record.Recorded()
	out.Folder = planDir(target)
	out.Command = hunt.ReplayCommand("", target) // A plan's file may have any name.
	if record.Hash != "" && !out.Repeated() && !out.Failed() {
		out.ExitCode = hunt.ExitDrift
	}
	return r, nil
}

// planDir returns the directory of a plan, given that or its file.
func planDir(target string) string {
	if info, err := os.Stat(target); err == nil && !info.IsDir() {
		return filepath.Dir(target)
	}
	return target
}

// execute runs a plan, and prints its timeline if show asks for events.
func (s *planSubject) execute(ctx context.Context, p engine.Plan, show detail) (*planRun, error) {
	run, err := s.runner.RunContext(ctx, p)
	if err != nil {
		return nil, err
	}
	if show == showEvents {
		w := s.stdout
		if s.json { // The timeline is text.
			w = s.stderr
		}
		_, err = w.Write(run.Timeline)
	}
	return s.finished(run), cli.Internal(err)
}

// A planRun is a finished run of a plan.
type planRun struct {
	subject *planSubject
	run     *runner.Run
	out     *hunt.SingleOutcome
}

func (s *planSubject) finished(run *runner.Run) *planRun {
	out := &hunt.SingleOutcome{Outcome: run.Outcome(), Inconclusive: run.Inconclusive != ""}
	out.Command = s.simulation.runCommand(out.Seed)
	return &planRun{s, run, out}
}

func (r *planRun) outcome() *hunt.SingleOutcome { return r.out }

func (r *planRun) violates() bool { return r.run.Property != "" && r.run.Property != engine.ValidTest }

func (r *planRun) writeReport(w io.Writer) error { return r.run.WriteReport(w, r.out.Repeat()) }

// save writes the run's directory, from which it is then replayed.
func (r *planRun) save(dir string) {
	dir, err := r.run.Save(dir)
	if err != nil {
		r.out.NotWritten = []string{err.Error()}
	}
	if dir != "" {
		r.out.Folder = dir
		r.out.Command = ""
	}
}

// saveDisks adds the machines' files to the run's directory, if it has one and the simulation has disk faults.
func (r *planRun) saveDisks(ctx context.Context) {
	s := r.subject
	if !s.simulation.savesDisks() || r.out.Folder == "" || ctx.Err() != nil {
		return
	}
	if _, err := s.runner.SaveDisks(ctx, r.run.Plan, r.out.Folder); err != nil {
		fmt.Fprintln(s.stderr, "simrun: the machines' files were not saved:", err)
	}
}

func (r *planRun) bulk() uint64 { return r.out.Steps }

// checkSmallDir accepts any directory, because a plan never replaces another run; see runner.Run.Save.
func (r *planRun) checkSmallDir(string) error { return nil }

func (r *planRun) shrink(ctx context.Context, attempts int, progress func(made int, size string)) *smallRun {
	run := r.subject.runner.Shrink(ctx, r.run, attempts, func(left int, best *runner.Run) {
		_, steps := best.Plan.Schedule()
		progress(attempts-left, fmt.Sprintf("%d steps", len(steps)))
	})
	small := r.subject.finished(run)
	small.out.Story = run.StepLines()
	small.out.Command = r.out.Command // Until it is saved, only the original can be repeated.
	return &smallRun{
		Outcome: small.out.Outcome,
		size:    fmt.Sprintf("violates %s with %d of its %d steps", run.Property, small.out.Steps, r.out.Steps),
		bulk:    small.bulk(),
		save: func(ctx context.Context, dir string) {
			small.save(dir)
			small.saveDisks(ctx)
		},
	}
}
