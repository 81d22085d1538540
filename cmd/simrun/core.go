package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/shrink"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// coreSubject is the simulator of package sim, which runs the Raft core and the store in this process.
type coreSubject struct {
	*program
	// These are set by flags. A hunt takes its focus from hunt.Options instead.
	focus        string
	until        uint64
	scenarioFile string

	scenario *sim.Scenario // read from scenarioFile; nil if there is none
}

func (s *coreSubject) shrinkBudget() shrinkBudget {
	return shrinkBudget{attempts: 10_000, huntAttempts: 1000, huntTime: 20 * time.Second}
}

func (s *coreSubject) close() {}

func (s *coreSubject) prepareHunt(_ context.Context, o *hunt.Options) error {
	if s.scenario == nil {
		return nil
	}
	if s.scenario.Decisions != nil && o.Seeds != 1 {
		return fmt.Errorf("%s has decisions, so all seeds make the same run: add --seeds 1, or remove the decisions", s.scenarioFile)
	}
	o.Scenario = s.scenario
	if o.Dir == "" {
		o.Command = s.runCommand
	}
	return o.Check()
}

// runCommand returns the command that repeats one seed of the scenario.
func (s *coreSubject) runCommand(seed uint64) string {
	return hunt.SimrunCommand() + fmt.Sprintf("run --seed %d --scenario %s", seed, hunt.ShellQuote(s.scenarioFile))
}

func (s *coreSubject) runSeed(ctx context.Context, seed uint64, dir string, show detail) (finishedRun, error) {
	single := &hunt.Single{Seed: seed, Scenario: s.scenario, Dir: dir}
	if s.scenario != nil && dir == "" {
		single.Command = s.runCommand(seed)
	}
	return s.execute(ctx, single, show)
}

func (s *coreSubject) replay(ctx context.Context, target string, show detail) (finishedRun, error) {
	single, err := parseTarget(target)
	if err != nil {
		return nil, err
	}
	return s.execute(ctx, single, show)
}

// parseTarget returns the run that an argument names. If that is a failure of another tester, the error says what to do.
func parseTarget(target string) (*hunt.Single, error) {
	single, err := hunt.ParseTarget(target)
	switch {
	case err != nil && isPipe(target): // it cannot be read again to find out what it held
		return nil, fmt.Errorf("only a repro.json can come from a pipe, so save a plan or a recording in a file first: %w", err)
	case err != nil:
		return nil, cmp.Or(checkSimulated(target), checkScript(target), err)
	}
	return single, nil
}

func isPipe(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// checkSimulated returns an error that says what to do if target holds a failure of real processes.
func checkSimulated(target string) error {
	if _, err := os.Stat(filepath.Join(target, "story.txt")); err == nil {
		return fmt.Errorf("%s holds a run of nemesis on real processes, which cannot be replayed; "+
			"read its story.txt, or give its history to simrun check", target)
	}
	return nil
}

// onlyBuiltIn explains why a command that analyzes a run cannot replay it, if err says that the run has the user's code.
func onlyBuiltIn(err error) error {
	if errors.Is(err, hunt.ErrForeign) {
		return fmt.Errorf("this command is only for runs of the store and the disks that are built into simrun: %w", err)
	}
	return err
}

// execute applies the flags to a run, and makes it.
func (s *coreSubject) execute(ctx context.Context, single *hunt.Single, show detail) (*coreRun, error) {
	switch {
	case s.focus == "":
	case single.Repro != nil:
		return nil, fmt.Errorf("--focus %s: a recorded run keeps the focus that it was recorded with", s.focus)
	case single.Scenario != nil:
		return nil, fmt.Errorf("--focus %s: it says how a scenario is drawn, and --scenario gives one", s.focus)
	default:
		single.Focus = s.focus
	}
	single.Until = s.until
	single.Stop = func() bool { return ctx.Err() != nil }

	viewer := hunt.NewViewer(s.stdout, hunt.ViewOptions{JSON: s.json, Events: show == showEvents, Style: styleFor(s.stdout)})
	if show != showNothing {
		single.Begin = viewer.Begin
	}
	if show == showEvents {
		single.Trace = viewer.Event
	}
	out, err := single.Run()
	if err := cmp.Or(err, cli.Internal(viewer.End())); err != nil {
		return nil, err
	}
	if out.Result.Abandoned {
		return nil, ctx.Err()
	}
	return &coreRun{single, out}, nil
}

// A coreRun is a finished run of the core.
type coreRun struct {
	single *hunt.Single
	out    *hunt.SingleOutcome
}

func (r *coreRun) outcome() *hunt.SingleOutcome { return r.out }

func (r *coreRun) violates() bool { return r.out.Result.Failure != nil && r.out.Result.Tape != nil }

// writeReport includes the result of simrun fate if the run's directory has one.
func (r *coreRun) writeReport(w io.Writer) error {
	if kept := hunt.KeptFate(r.single); kept != nil && r.out.Repeated() {
		r.out.Fate = kept.Shown()
	}
	return r.single.Explain(w, r.out)
}

func (r *coreRun) bulk() uint64 { return shrink.Bulk(r.out.Result) }

func (r *coreRun) checkSmallDir(dir string) error { return checkShrinkDir(dir, r.single.Folder) }

func (r *coreRun) shrink(ctx context.Context, attempts int, progress func(made int, size string)) *smallRun {
	o := shrink.Options{Run: sim.Options{Seed: r.out.Seed}, Runs: attempts, Workers: runtime.GOMAXPROCS(0)}
	if p := r.single.Repro; p != nil { // A run found by a fuzzer has its own limits.
		o.Run.MaxNanos, o.Run.MaxDecisions = p.MaxNanos, shrink.DecisionsLeft(p.MaxDecisions, p.Tape)
	}
	o.Progress = func(made int, best *sim.Result) {
		progress(made, fmt.Sprintf("%s, %d steps", shrink.SizeText(best), best.Steps))
	}
	before := r.out.Result
	after := shrink.Run(ctx, before, o)

	small := &smallRun{Outcome: hunt.OutcomeOf(after, ""), bulk: shrink.Bulk(after)}
	small.size = fmt.Sprintf("%s (was %d), %d steps (was %d), %.1f s (was %.1f)", shrink.SizeText(after), before.Tape.Faults(),
		after.Steps, before.Steps, float64(after.SimulatedNanos)/1e9, float64(before.SimulatedNanos)/1e9)
	small.save = func(ctx context.Context, dir string) {
		again := o.Again(after)
		again.Stop = func() bool { return ctx.Err() != nil }
		hunt.WriteArtifacts(small.Outcome, again, dir)
	}
	return small
}

// readScenario reads the scenario in a file; it returns nil if name is "".
func readScenario(name string) (*sim.Scenario, error) {
	if name == "" {
		return nil, nil
	}
	restore := collectEagerly()
	text, err := textfile.ReadScenario(name)
	if len(text) < largeScenarioBytes {
		restore()
	}
	if err != nil {
		return nil, err
	}

	s, err := sim.ParseScenario(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	// The decisions of a run with the user's own code would run the key-value store instead, and pass.
	if r, err := hunt.ReadRepro(filepath.Dir(name)); s.Decisions != nil && err == nil && r.Repeat != "" &&
		filepath.Base(name) == "scenario.json" {
		return nil, fmt.Errorf("%s belongs to a run with code that simrun does not have; replay it with\n  %s", name, r.Repeat)
	}
	return s, nil
}
