package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// A subject is what the workers of package engine simulate: our server, or a user's program.
type subject interface {
	// load reads a saved plan, which may select what build builds.
	load(name string) (engine.Plan, runner.Record, error)
	build(ctx context.Context, tmp string) (*runner.Runner, error)
	// The following methods may be called after build. folder names the directory of a failing seed, and runCommand
	// returns the command that repeats a drawn plan.
	draw(seed uint64) engine.Plan
	folder(seed uint64) string
	runCommand(engine.Plan) string
}

// workerCommands are the subcommands that simrun server and simrun program share.
type workerCommands struct {
	*program
	name                      string // of their parent
	subject                   subject
	hunt, run, replay, shrink *cobra.Command
}

func newWorkerCommands(p *program, name string, s subject) *workerCommands {
	c := &workerCommands{program: p, name: name, subject: s}
	c.hunt, c.run, c.replay, c.shrink = c.huntCommand(), c.runCommand(), c.replayCommand(), c.shrinkCommand()
	return c
}

func (c *workerCommands) parent() *cobra.Command {
	cmd := &cobra.Command{Use: c.name, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(c.hunt, c.run, c.replay, c.shrink)
	return cmd
}

// examples puts the parent command before each line.
func (c *workerCommands) examples(lines string) string {
	prefix := "  simrun " + c.name + " "
	return prefix + strings.ReplaceAll(lines, "\n", "\n"+prefix)
}

// withTemporaryDir calls use with a directory for a build, and a context that ends at Ctrl-C.
func (p *program) withTemporaryDir(use func(ctx context.Context, tmp string) error) error {
	ctx, stop := interruptible()
	defer stop()
	tmp, err := os.MkdirTemp("", "simrun-")
	if err != nil {
		return cli.Internal(err)
	}
	defer os.RemoveAll(tmp)
	err = use(ctx, tmp)
	if ctx.Err() != nil {
		p.code, err = campaign.ExitInterrupted, nil
	}
	return err
}

func (c *workerCommands) withRunner(use func(context.Context, *runner.Runner) error) error {
	return c.withTemporaryDir(func(ctx context.Context, tmp string) error {
		line := newStatusLine(c.stderr, c.json)
		line.show("building the simulation; the first time takes about a minute")
		r, err := c.subject.build(ctx, tmp)
		line.clear()
		if err != nil {
			return err
		}
		defer r.Close()
		c.warnIfInexact(r.Inexact)
		if r.Fallback != "" {
			fmt.Fprintln(c.stderr, "simrun:", r.Fallback)
		}
		return use(ctx, r)
	})
}

func (p *program) warnIfInexact(reason error) {
	if reason != nil {
		fmt.Fprintf(p.stderr, "simrun: runs will not repeat exactly: %v\n", reason)
	}
}
