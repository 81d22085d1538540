package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// The commands hunt, run, replay, shrink and report exist once. They own the flags, the progress line, the output and
// the exit code, and leave the simulation to a subject. There are two kinds of subject: the core (core.go), which runs
// in this process, and plans (plans.go), which run the whole server or a user's program in worker processes.

// A subject is what simrun simulates. Its methods return ctx.Err() if they are interrupted.
type subject interface {
	// prepareHunt sets the options that make a hunt run this subject.
	prepareHunt(ctx context.Context, o *hunt.Options) error
	// runSeed runs a seed. If that fails, it gets a directory below dir, unless dir is empty.
	runSeed(ctx context.Context, seed uint64, dir string, show detail) (finishedRun, error)
	// replay repeats the run that a command-line argument names. It writes no files.
	replay(ctx context.Context, target string, show detail) (finishedRun, error)
	shrinkBudget() shrinkBudget
	// close removes whatever the other methods have built.
	close()
}

// A finishedRun is a run that a subject has made.
type finishedRun interface {
	outcome() *hunt.SingleOutcome
	// violates reports whether this very run has violated a property. An outcome may also fail because it differs from
	// its record, or because it could not be run.
	violates() bool
	writeReport(w io.Writer) error

	// The following methods are only for a run that violates a property.

	// bulk measures how much there is to read in the run. It compares only runs of one subject.
	bulk() uint64
	// checkSmallDir returns an error if the result of shrinking must not be saved in dir.
	checkSmallDir(dir string) error
	// shrink returns the smallest run with the same failure that it finds in that many attempts, or until ctx is done.
	shrink(ctx context.Context, attempts int, progress func(made int, size string)) *smallRun
}

// detail says what a subject prints of a run, before the command prints its outcome.
type detail int

const (
	showNothing detail = iota
	showScenario
	showEvents
)

// commands are the commands of one subject. The file of each subject adds its own help and flags.
type commands struct {
	*program
	subject                   subject
	hunt, run, replay, shrink *cobra.Command

	options  hunt.Options // of a hunt
	attempts int          // how many attempts a hunt spends on shrinking a failure
	seed     uint64       // of run
	trace    bool         // of run and replay
}

func newCommands(p *program, s subject) *commands {
	c := &commands{program: p, subject: s}
	c.hunt = c.huntCommand()
	c.run = c.runCommand()
	c.replay = c.replayCommand()
	c.shrink = c.shrinkCommand()
	return c
}

// do does the work of a command, and then closes its subject.
func (c *commands) do(work func(context.Context) error) error {
	return c.interruptibly(func(ctx context.Context) error {
		defer c.subject.close()
		return work(ctx)
	})
}

// interruptibly calls work with a context that ends at Ctrl-C. If work gives up for that reason, the exit code says so.
func (p *program) interruptibly(work func(context.Context) error) error {
	ctx, stop := interruptible()
	defer stop()
	err := work(ctx)
	if errors.Is(err, context.Canceled) {
		p.code = hunt.ExitInterrupted
		return nil
	}
	return err
}

// printRun prints the outcome of a single run, and sets the exit code.
func (p *program) printRun(out *hunt.SingleOutcome) error {
	p.code = out.ExitCode
	if p.json {
		return cli.Internal(hunt.WriteLine(p.stdout, out.Line()))
	}
	return cli.Internal(out.WriteText(p.stdout, styleFor(p.stdout)))
}

func (p *program) print(text string) error {
	_, err := io.WriteString(p.stdout, text)
	return err
}

// notFailing returns the error for a run that violates no property. If the run was recorded with a planted bug, the
// error says how to build that bug in.
func notFailing(out *hunt.SingleOutcome, target string) error {
	if out.Verdict == sim.Misuse.String() {
		return fmt.Errorf("%s cannot be run: %s", target, out.Failure.Detail)
	}
	if r := out.Recorded; r != nil && r.Code.Overlay != hunt.Overlay() && r.Code.Overlay != "" {
		return fmt.Errorf("%s fails only with the bug %s; in a checkout, build it in with\n"+
			"  go run ./cmd/bugbank build %s\nand use the resulting binary",
			target, r.Code.Overlay, r.Code.Overlay)
	}
	return fmt.Errorf("%s does not fail", target)
}
