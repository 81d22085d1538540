package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// watch holds the flags that run and replay share.
type watch struct {
	trace bool
	until uint64
	focus string
}

func (w *watch) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&w.trace, "trace", false, "print every event, with one column per replica")
	f.Uint64Var(&w.until, "until", 0, "stop before this `step`")
	f.StringVar(&w.focus, "focus", "", "the `features` given to the hunt that found the seed")
}

func (p *program) one() *cobra.Command {
	var w watch
	var seed uint64
	var scenario string
	dir := outDir
	cmd := &cobra.Command{
		Use:   "run [SEED]",
		Short: "Run one seed, or a scenario of your own",
		Long: `run simulates one seed and prints the result. If the run fails, it gets a directory
under --out.

--scenario reads the scenario from a file instead of deriving it from the seed. A
scenario sets the number of replicas, the faults to inject at random, and the
faults to inject on your own schedule. The seed (default 1) determines the rest.
docs/testing/workloads.md has an example, and go doc -all ./sim/scenario
describes every field.`,
		Example: `  simrun run 42
  simrun run --scenario cut-the-leader.json --trace | less -S
  simrun run --seed 42 --trace --until 2000 | less -S`,
		Args: seedArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			given, err := readScenario(scenario)
			switch {
			case err != nil:
				return err
			case given == nil && !cmd.Flags().Changed("seed"):
				return errors.New("simrun run needs --seed or --scenario")
			case !cmd.Flags().Changed("seed"):
				seed = 1
			}
			s := &campaign.Single{Seed: seed, Scenario: given, Dir: dir}
			if given != nil && dir == "" {
				s.Command = runCommand(scenario, seed)
			}
			return p.single(w, s)
		},
	}
	cmd.Flags().Uint64Var(&seed, "seed", 0, "the `seed` to run")
	cmd.Flags().StringVar(&scenario, "scenario", "", "run the scenario in this `file`")
	w.flags(cmd)
	cmd.Flags().StringVar(&dir, "out", outDir, "`directory` for the output of a failing seed")
	return cmd
}

// seedArgument lets a command take the value of --seed as its argument.
func seedArgument(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if _, err := strconv.ParseUint(args[0], 0, 64); err != nil {
		return fmt.Errorf("%q is not a seed; a saved run needs replay, and a scenario needs simrun run --scenario", args[0])
	}
	if len(args) > 1 || cmd.Flags().Changed("seed") {
		return fmt.Errorf("%s takes one seed; hunt runs several", cmd.CommandPath())
	}
	return cmd.Flags().Set("seed", args[0])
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
	if r, err := campaign.ReadRepro(filepath.Dir(name)); s.Decisions != nil && err == nil && r.Repeat != "" &&
		filepath.Base(name) == "scenario.json" {
		return nil, fmt.Errorf("%s belongs to a run with code that simrun does not have; replay it with\n  %s", name, r.Repeat)
	}
	return s, nil
}

// runCommand returns the command that repeats one seed of a scenario.
func runCommand(scenario string, seed uint64) string {
	return campaign.SimrunCommand() + fmt.Sprintf("run --seed %d --scenario %s", seed, campaign.ShellQuote(scenario))
}

func (p *program) replay() *cobra.Command {
	var w watch
	var seed uint64
	cmd := &cobra.Command{
		Use:   "replay FILE|SEED",
		Short: "Replay a failing seed, or a recording of a real replica",
		Long: `replay repeats a run exactly. FILE is the directory of a failing seed or the
repro.json in it. SEED is a number.

repro.json holds the run's tape: every random decision, in order. If the code has
changed since the run was recorded, replay follows the tape as far as it fits. If
it reaches the end of the tape or the recorded failure, the exit code is that of
the run. Otherwise the exit code is 7, and the replay proves nothing about the
recorded run. For git bisect run, turn 7 into 125 (skip):

  simrun replay FILE; code=$?; [ $code = 7 ] && exit 125; exit $code

A run that used your own state machine or disks can only be replayed by the test
that produced it, and so can a script.json; replay prints the command.

A failure of simrun server or simrun program is replayed from its plan.json, as by
simrun server replay. --trace then prints its timeline.

FILE may also be a recording of a real replica (kvd start --record). replay feeds
the recorded inputs to a new Raft core, which must reach the same state. Several
recordings from one cluster are also checked against each other: they must have
committed the same log and elected at most one leader per term. A recording of an
earlier release is only printed: replay exits with 7, and names the commit whose
simrun replays it exactly.`,
		Example: `  simrun replay ` + outDir + `/seed-42
  simrun replay ` + outDir + `/seed-42 --trace --until 18231 | tail -n 50
  simrun replay 42 --json
  simrun replay /var/lib/kvd/recordings`,
		Args: func(cmd *cobra.Command, args []string) error {
			seeded := cmd.Flags().Changed("seed")
			if seeded && len(args) > 0 {
				return fmt.Errorf("give either --seed or %s, not both", args[0])
			}
			if !seeded && len(args) == 0 {
				return errors.New("simrun replay needs a directory, a repro.json, a seed, or recordings")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return p.single(w, &campaign.Single{Seed: seed})
			}
			if c := p.plansOf(args[0]); c != nil && len(args) == 1 {
				if err := c.refuseFlags(cmd, "until", "focus"); err != nil {
					return err
				}
				return c.replayPlan(args[0], w.trace)
			}
			args, err := withRecordings(args)
			if err != nil {
				return err
			}
			f, err := openRecording(args[0])
			if f != nil {
				err = f.Close()
			}
			if err != nil {
				return err
			}
			if f != nil || len(args) > 1 {
				return p.replayRecordings(args, w)
			}
			s, err := targetWith(args[0], "")
			if err != nil {
				return err
			}
			return p.single(w, s)
		},
	}
	cmd.Flags().Uint64Var(&seed, "seed", 0, "the `seed` to replay, in place of the argument")
	w.flags(cmd)
	return cmd
}

// single executes one run and prints it.
func (p *program) single(w watch, s *campaign.Single) error {
	if _, err := scenario.ParseFocus(w.focus); err != nil {
		return err
	}
	switch {
	case w.focus == "":
	case s.Repro != nil:
		return fmt.Errorf("--focus %s: a recorded run keeps the focus that it was recorded with", w.focus)
	case s.Scenario != nil:
		return fmt.Errorf("--focus %s: it says how a scenario is drawn, and --scenario gives one", w.focus)
	default:
		s.Focus = w.focus
	}
	s.Until = w.until
	style := styleFor(p.stdout)
	viewer := campaign.NewViewer(p.stdout, campaign.ViewOptions{JSON: p.json, Events: w.trace, Style: style})
	s.Begin = viewer.Begin
	if w.trace {
		s.Trace = viewer.Event
	}
	out, err := s.Run()
	if viewErr := viewer.End(); err == nil {
		err = viewErr
	}
	if out == nil {
		return err // nothing was run
	}
	p.code = out.ExitCode
	var writeErr error
	if p.json {
		writeErr = campaign.WriteLine(p.stdout, out.Line())
	} else {
		writeErr = out.WriteText(p.stdout, style)
	}
	if err == nil {
		err = writeErr
	}
	return cli.Internal(err)
}
