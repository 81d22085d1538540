package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
	"github.com/seaworthy-raft/seaworthy/verify/server/worker"
)

func (p *program) server() *cobra.Command {
	s := new(serverSimulation)
	cmd, c := p.planCommands(s)
	cmd.Short = "Simulate the whole server: its goroutines, HTTP, Redis and the Go client"
	cmd.Long = `server runs the production code of kvd on a simulated network, disks and clocks.
A seed determines a plan of faults and of operator procedures, mistakes included.
Nine seeds in ten are short runs, in which every fault strikes calls in flight.

These commands build the simulation from source, against a Go runtime that is
patched to schedule goroutines by the seed. The installed Go is not changed.
Outside a checkout, the go command downloads the source of this version. The
first build takes about a minute. With a Go release that cannot be patched, seeds
still fix the plan, but runs do not repeat exactly.`
	cmd.Example = examples(s, `hunt --seeds 2000
run --seed 42 --timeline | less -S
replay `+outDir+`/server-seed-42
test ./myservice -run TestSimulated`)
	c.hunt.Long += `

One instant of a run has a budget of between 500,000 and 1,000,000 channel
operations. A run that needs more violates the property No Crash, and the failure
shows the stack of a busy goroutine.

The summary says which of the server's error paths the hunt has reached; --marks
lists them all.`
	c.hunt.Flags().BoolVar(&p.marks, "marks", false, "print how many seeds have reached each error path")
	c.hunt.Example = examples(s, "hunt --seeds 2000\nhunt --base 1000000 --for 10m\nhunt --seeds 300 --twice\nhunt --seeds 100000 --shard 3/8")
	c.run.Example = examples(s, "run --seed 42 --timeline")
	c.replay.Example = examples(s, "replay "+outDir+"/server-seed-42 --timeline")
	c.shrink.Example = examples(s, "shrink "+outDir+"/server-seed-42 --runs 1000")
	for _, sub := range []*cobra.Command{c.hunt, c.run} {
		sub.Flags().BoolVar(&s.only.Groups, "groups", false,
			"give every seed a plan with several groups on each machine")
		sub.Flags().BoolVar(&s.only.Short, "short", false, "give every seed a short run")
		sub.Flags().BoolVar(&s.only.Long, "long", false, "give every seed a long run")
		sub.Flags().BoolVar(&s.only.Wipes, "wipes", false, "give every seed a short run in which founders lose their disks")
		sub.Flags().BoolVar(&s.only.Sessions, "sessions", false, "give every seed a plan with server.Config.Sessions")
		sub.MarkFlagsMutuallyExclusive("groups", "short", "long", "wipes", "sessions")
	}
	cmd.AddCommand(p.serverTest())
	return cmd
}

// serverSimulation is our own server.
type serverSimulation struct {
	only worker.Selection
}

func (s *serverSimulation) name() string { return "server" }

func (s *serverSimulation) build(ctx context.Context, tmp string) (*runner.Runner, error) {
	r, err := worker.Build(ctx, tmp, nil)
	if errors.Is(err, worker.ErrNoSource) {
		return nil, err // the user can remedy that
	}
	if err == nil && s.only.Flag() != "" { // shards must agree on it
		r.Identity += " and" + s.only.Flag()
	}
	return r, cli.Internal(err)
}

func (s *serverSimulation) draw(seed uint64) engine.Plan { return s.only.Draw(seed) }

func (s *serverSimulation) load(name string) (engine.Plan, runner.Record, error) {
	saved, err := worker.Load(name)
	if err != nil {
		return nil, runner.Record{}, err
	}
	return &saved.Plan, saved.Record, nil
}

func (s *serverSimulation) folder(seed uint64) string { return fmt.Sprint("server-seed-", seed) }

func (s *serverSimulation) runCommand(seed uint64) string {
	return fmt.Sprint(cli.Program("simrun"), " server run --seed ", seed, s.only.Flag())
}

func (s *serverSimulation) note(*runner.Run) {}

func (s *serverSimulation) savesDisks() bool { return false }

func (p *program) serverTest() *cobra.Command {
	return &cobra.Command{
		Use:   "test [ARGUMENTS OF GO TEST]",
		Short: "Run go test on the patched runtime, so that servertest.Simulate repeats exactly",
		Long: `test runs go test in the current directory, against the patched Go runtime. Seeds of
servertest.Simulate then repeat exactly. The exit code is that of go test.`,
		Example:            "  SEAWORTHY_BASE=42 SEAWORTHY_SEEDS=1 simrun server test -run TestSimulated -v .",
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && strings.Contains(" -h -help --help ", " "+args[0]+" ") {
				return cmd.Help()
			}
			return p.interruptibly(func(ctx context.Context) error { return p.goTest(ctx, args) })
		},
	}
}

// goTest runs go test on the patched runtime, and takes its exit code.
func (p *program) goTest(ctx context.Context, args []string) error {
	tmp, err := os.MkdirTemp("", "simrun-")
	if err != nil {
		return cli.Internal(err)
	}
	defer os.RemoveAll(tmp)

	tools, err := toolchain.Prepare(ctx, ".", tmp, nil)
	if errors.Is(err, toolchain.ErrNoGo) {
		return err
	}
	if err != nil {
		return cmp.Or(ctx.Err(), cli.Internal(err))
	}
	p.warnIfInexact(tools.Inexact)
	test := tools.Command(ctx, "test", append([]string{"-vet=off"}, args...)...)
	test.Stdout, test.Stderr = p.stdout, p.stderr
	err = test.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		p.code, err = exit.ExitCode(), nil
	}
	return cmp.Or(ctx.Err(), cli.Internal(err))
}
