package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/toolchain"
)

func (p *program) server() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Simulate the whole server: its goroutines, HTTP, Redis and the Go client",
		Long: `server runs the production code of kvd on a simulated network, disks and clocks.
A seed determines a plan of faults and of operator procedures, mistakes included.

These commands build the simulation from source, against a Go runtime that is
patched to schedule goroutines by the seed. The installed Go is not changed. The
first build takes about a minute. With a Go release that cannot be patched, seeds
still fix the plan, but runs do not repeat exactly.`,
		Example: `  simrun server hunt --seeds 200
  simrun server run --seed 42 --timeline | less -S
  simrun server replay ` + outDir + `/server-seed-42
  simrun server test ./myservice -run TestSimulated`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.serverHunt(), p.serverRun(), p.serverReplay(), p.serverShrink(), p.serverTest())
	return cmd
}

// withTemporaryDir calls use with a directory for a build, and a context that ends at Ctrl-C.
func (p *program) withTemporaryDir(use func(ctx context.Context, tmp string) error) error {
	ctx, stop := interruptible()
	defer stop()
	tmp, err := os.MkdirTemp("", "simrun-")
	if err != nil {
		return internal(err)
	}
	defer os.RemoveAll(tmp)
	if err = use(ctx, tmp); ctx.Err() != nil {
		p.code, err = campaign.ExitInterrupted, nil
	}
	return err
}

func (p *program) withRunner(use func(context.Context, *runner.Runner) error) error {
	return p.withTemporaryDir(func(ctx context.Context, tmp string) error {
		line := newStatusLine(p.stderr, p.json)
		line.show("building the simulation; the first time takes about a minute")
		r, err := runner.Build(ctx, tmp, nil)
		line.clear()
		if err != nil {
			return internal(err)
		}
		p.warnIfInexact(r.Inexact)
		return use(ctx, r)
	})
}

func (p *program) warnIfInexact(reason error) {
	if reason != nil {
		fmt.Fprintf(p.stderr, "simrun: runs will not repeat exactly: %v\n", reason)
	}
}

func (p *program) serverTest() *cobra.Command {
	return &cobra.Command{
		Use:   "test [ARGUMENTS OF GO TEST]",
		Short: "Run go test on the patched runtime, so that servertest.Simulate repeats exactly",
		Long: `test runs go test in the current directory, against the patched Go runtime. Seeds of
servertest.Simulate then repeat exactly. The exit code is that of go test.`,
		Example:            "  SEAWORTHY_SERVER_SEED=42 simrun server test -run TestSimulated -v .",
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && strings.Contains(" -h -help --help ", " "+args[0]+" ") {
				return cmd.Help()
			}
			return p.withTemporaryDir(func(ctx context.Context, tmp string) error {
				tools, err := toolchain.Prepare(ctx, ".", tmp, nil)
				if err != nil {
					return internal(err)
				}
				p.warnIfInexact(tools.Inexact)
				test := tools.Command(ctx, "test", append([]string{"-vet=off"}, args...)...)
				test.Stdout, test.Stderr = p.stdout, p.stderr
				err = test.Run()
				if exit, ok := errors.AsType[*exec.ExitError](err); ok {
					p.code, err = exit.ExitCode(), nil
				}
				return internal(err)
			})
		},
	}
}
