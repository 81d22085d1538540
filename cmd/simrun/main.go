// Command simrun runs whole clusters in a simulator, each from a seed, through
// partitions, crashes, power losses, pauses and drifting clocks, and checks
// everything they do. See simrun --help.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
)

// gcPercent trades memory for speed: a run makes much garbage and keeps little.
// A campaign stays at a few hundred megabytes. If GOGC is set, it is used instead.
const gcPercent = 400

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the command and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	if err := campaign.CheckEnvironment(); err != nil {
		fmt.Fprintf(stderr, "simrun: %v\n", err)
		return campaign.ExitUsage
	}
	p := &program{stdout: stdout, stderr: stderr, attempts: smallerRuns}
	root := p.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteC()
	var internal internalError
	switch {
	case err == nil:
		return p.code
	case errors.As(err, &internal):
		fmt.Fprintf(stderr, "simrun: %v\n", err)
		return campaign.ExitInternal
	}
	fmt.Fprintf(stderr, "simrun: %v\nrun '%s --help' for usage\n", err, cmd.CommandPath())
	return campaign.ExitUsage
}

// program is what the commands share.
type program struct {
	stdout, stderr io.Writer
	json           bool
	marks          bool // show them after a campaign, besides its summary
	attempts       int  // with which a hunt makes a failing run smaller
	code           int  // exit code, unless the command returns an error
}

// noArguments rejects arguments after a command, and suggests the flag that was
// probably meant.
func noArguments(meant string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return fmt.Errorf("%s takes no arguments; did you mean %s %s?", cmd.CommandPath(), meant, args[0])
	}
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

const outDir = "simrun-out"

func (p *program) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "simrun",
		Short: "Simulate clusters, and find, replay and explain failing seeds",
		Long: `simrun simulates whole clusters of the replicated key-value store, each on a
single thread. A seed decides everything that happens: partitions, crashes,
power losses, pauses, slow disks, drifting clocks. Everything the cluster does
is checked. A seed that fails leaves a folder that explains the failure, and one
command repeats it exactly.

Without a command, simrun runs seeds on all cores for half a minute and prints a
summary.`,
		Example: `  simrun                                      half a minute of seeds from 1 on
  simrun hunt --seeds 20000                   20,000 seeds
  simrun hunt --base 1000000 --for 10m        other seeds, for ten minutes
  simrun run --seed 42                        one seed
  simrun run --scenario FILE                  a scenario that you have written
  simrun replay ` + outDir + `/seed-42            repeat a failing seed
  simrun replay ` + outDir + `/seed-42 --trace | less -S
  simrun check history.edn                    a history that you have recorded`,
		Args:          cobra.NoArgs,
		Version:       buildinfo.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE:          func(*cobra.Command, []string) error { return p.campaign(campaign.Default(outDir)) },
	}
	root.PersistentFlags().BoolVar(&p.json, "json", false, "write JSON, one object per line; the last line is the result")
	p.marksFlag(root)
	root.CompletionOptions.HiddenDefaultCmd = true
	root.AddCommand(p.hunt(), p.merge(), p.one(), p.replay(), p.report(), p.shrink(), p.diff(), p.fate(), p.leases(), p.connectivity(), p.check(), p.meanings())
	root.SetHelpTemplate(helpTemplate)
	return root
}

const helpTemplate = `{{with or .Long .Short}}{{. | trimTrailingWhitespaces}}

{{end}}{{.UsageString}}
Exit codes: 0 all passed, 1 safety or linearizability was violated,
2 wrong usage, 3 the cluster made no progress (liveness), 4 panic or internal
error, 5 the same seed made two different runs, 6 the checker gave up,
7 a replay left its tape, so it says nothing about the recorded run,
130 interrupted, or shards are left to run. If several seeds fail, the first one
decides the exit code. NO_COLOR=1 turns colors off.
`
