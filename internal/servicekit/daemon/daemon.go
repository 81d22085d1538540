// Package daemon is the program around a replica: the commands start, dev, restore and recover, with their settings,
// TLS, joining, reloading and shutdown. kvd and package service are both built on it.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Exit codes.
const (
	ExitFailed  = 1
	ExitUsage   = 2
	ExitRefused = 3
)

// Program describes a service to its commands.
type Program struct {
	// Name is the name of the executable and of its default cluster, and the prefix of its environment variables.
	Name string
	// Short and Long describe the program in its help.
	Short, Long string
	// Flags adds the program's own flags. It is called for each command, and again whenever the settings are reloaded.
	Flags func(*pflag.FlagSet) App
	// StateDir, if not empty, is where the state machine keeps its files within the data directory. The program then has
	// the command refetch.
	StateDir string
	// StateCopy, if not empty, is a second name there, from which the state machine resumes if StateDir is missing.
	StateCopy string
	// CheckSnapshot, if not nil, returns an error if this build could not start from the snapshot in a backup. It need not
	// read all of it.
	CheckSnapshot func(io.Reader) error
	// Examples returns the lines that dev suggests: some to try first, and one for after the leader has been killed.
	Examples func(Dev) (first, afterKill string)
}

// App is a program with the values of its own flags.
type App interface {
	// Check validates the flags.
	Check() error
	// Open sets c.Machine, and may adjust c's limits. replicas is the number of replicas that share this process.
	Open(c *server.Config, replicas int) (Instance, error)
}

// Instance is an open state machine.
type Instance interface {
	// Serve returns the protocols for a replica that has started.
	Serve(*server.Server, *Setup) (Frontend, error)
	// Close is called once the replica is closed, or has failed to start.
	Close() error
}

// Frontend serves the clients of a replica.
type Frontend struct {
	HTTP  http.Handler
	Redis RedisServer
	// Drain, if not nil, ends the requests that would never end by themselves. It is called when a shutdown begins.
	Drain func()
	// Wait, if not nil, follows Drain. It waits for the work that neither server knows of, until its context is done.
	Wait func(context.Context) error
	// Stop, if not nil, is called before the replica is closed. It may be called again.
	Stop func()
	// Limit, if not nil, adjusts a reloaded configuration as App.Open has adjusted the first.
	Limit func(*server.Config)
}

// RedisServer has the methods of kvserver.Redis.
type RedisServer interface {
	Serve(net.Listener) error
	Shutdown(context.Context) error
	Close() error
}

// Main runs the command line of this process, and exits.
func (p *Program) Main() {
	signal.Ignore(syscall.SIGPIPE) // a replica must outlive the reader of its log
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process
	os.Exit(p.Run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func noArgs(cmd *cobra.Command, args []string) error {
	if err := cobra.NoArgs(cmd, args); err != nil {
		return cli.Usage(err)
	}
	return nil
}

// Run runs the command and returns its exit code.
func (p *Program) Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	// A replica's log and the final error pass through a queue, so that a blocked stderr prevents neither work nor an exit.
	log := new(logqueue.Queue)
	defer log.Flush()

	root := &cobra.Command{
		Use:   p.Name,
		Short: p.Short,
		Long: p.Long + `

Exit codes:
  0  stopped by a signal
  1  the replica failed, or could not start
  2  usage error
  3  the data directory is refused; restarting will not help`,
		Version:       buildinfo.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cli.Usage(err) })
	root.AddCommand(p.dev(log), (&startOptions{program: p, log: log}).command(), p.restore(), p.recover())
	if p.StateDir != "" {
		root.AddCommand(p.refetch())
	}
	if inspect := p.inspect(); inspect != nil {
		root.AddCommand(inspect)
	}
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	switch {
	case err == nil:
		return 0
	case cli.IsUsage(err) || cmd == root:
		log.Print(stderr, fmt.Sprintf("%s: %s\nrun '%s --help' for usage\n", p.Name, cli.Harmless(err.Error()), cmd.CommandPath()))
		return ExitUsage
	}
	log.Print(stderr, fmt.Sprintf("%s: %s\n", p.Name, cli.Harmless(err.Error())))
	if p.StateDir != "" && cmd.Name() == "start" && (errors.Is(err, replica.ErrStateLost) || errors.Is(err, replica.ErrForeignState)) {
		log.Print(stderr, fmt.Sprintf("see '%s refetch --help'\n", p.Name))
	}
	if errors.Is(err, server.ErrDirectory) {
		return ExitRefused
	}
	return ExitFailed
}

// envPrefix returns the prefix of environment variables: --listen-peers of kvd is KVD_LISTEN_PEERS.
func (p *Program) envPrefix() string {
	return strings.ToUpper(strings.ReplaceAll(p.Name, "-", "_")) + "_"
}

// expand replaces $name and $ENV_ in a help text.
func (p *Program) expand(text string) string {
	return strings.NewReplacer("$name", p.Name, "$ENV_", p.envPrefix()).Replace(text)
}
