package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	progtest "github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

func (p *program) programCommands() *cobra.Command {
	s := new(programSimulation)
	cmd, c := p.planCommands(s)
	cmd.Short = "Simulate your own Go program, from a test that calls progsim.Run"
	cmd.Long = `program runs the seeds of a test that calls progsim.Run. Use it within that test's
module. PACKAGE defaults to the current directory, and --test to its only test.

These commands build the test against a Go runtime that is patched to schedule
goroutines by the seed, and to simulate the network and disks. The installed Go is
not changed. The first build takes about a minute. See
docs/testing/simulating-programs.md.`
	cmd.Example = examples(s, `hunt ./cluster --test TestCluster --for 10m
run ./cluster --test TestCluster --seed 42 --timeline | less -S
replay `+outDir+`/TestCluster-seed-42
shrink `+outDir+`/TestCluster-seed-42`)
	c.hunt.Use, c.run.Use = "hunt [PACKAGE]", "run [PACKAGE]"
	c.hunt.Example = examples(s, "hunt --seeds 200 --twice\nhunt ./cluster --test TestCluster --seeds 100000 --shard 3/8")
	c.run.Example = examples(s, "run --seed 42 --timeline")
	c.replay.Example = examples(s, "replay "+outDir+"/TestCluster-seed-42 --timeline\nreplay "+
		outDir+"/TestCluster-seed-42 --test TestWithFix")
	c.shrink.Example = examples(s, "shrink "+outDir+"/TestCluster-seed-42 --runs 1000")
	for _, sub := range []*cobra.Command{c.hunt, c.run} {
		sub.Flags().StringVar(&s.test.Name, "test", "", "the full `name` of the test or subtest")
		sub.Args = cobra.MaximumNArgs(1)
		sub.PreRun = func(_ *cobra.Command, args []string) { s.test.Package = append(args, ".")[0] }
	}
	c.hunt.PostRun = func(*cobra.Command, []string) {
		if !p.json && s.hunted.Load() { // Ctrl-C may have ended the build.
			s.describeFaults(p.stderr)
		}
	}
	c.replay.Flags().StringVar(&s.test.Name, "test", "", "run the plan with the test of this `name` instead")
	for _, sub := range cmd.Commands() {
		sub.Flags().StringVar(&s.tags, "tags", "", "build `tags`, as for go test")
	}
	return cmd
}

// programSimulation is a test that calls progsim.Run.
type programSimulation struct {
	test  progtest.Test
	tags  string
	tally progtest.Tally
	// hunted is set once the tally has a run.
	hunted atomic.Bool
}

func (s *programSimulation) name() string { return "program" }

func (s *programSimulation) note(run *runner.Run) {
	s.tally.Add(run)
	s.hunted.Store(true)
}

// describeFaults says what the faults of a hunt have hit, and which were off.
func (s *programSimulation) describeFaults(w io.Writer) {
	for _, text := range []string{s.tally.Text(s.test.Model), s.tally.Warning(), s.test.Model.Off()} {
		if text != "" {
			fmt.Fprintln(w, "simrun:", text)
		}
	}
}

func (s *programSimulation) build(ctx context.Context, tmp string) (*runner.Runner, error) {
	if s.tags != "" {
		return s.test.Build(ctx, tmp, "-tags", s.tags)
	}
	return s.test.Build(ctx, tmp)
}

func (s *programSimulation) draw(seed uint64) engine.Plan { return s.test.Draw(seed) }

func (s *programSimulation) load(name string) (engine.Plan, runner.Record, error) {
	saved, err := progtest.Load(name)
	if err != nil {
		return nil, runner.Record{}, err
	}
	saved.Name = cmp.Or(s.test.Name, saved.Name)
	if s.test.Package == "" { // A hunt loads the plans that it has saved, after the test is built.
		s.test = saved.Test
	}
	return &saved.Plan, saved.Record, nil
}

var notInFolder = regexp.MustCompile(`[^\pL\pN_.=-]`)

func (s *programSimulation) folder(seed uint64) string {
	return fmt.Sprint(notInFolder.ReplaceAllString(s.test.Name, "-"), "-seed-", seed)
}

func (s *programSimulation) runCommand(seed uint64) string { return s.test.RunCommand(seed) }

func (s *programSimulation) savesDisks() bool { return s.test.Model.HasDiskFaults() }
