// Command kvd is the server of the replicated key-value store. See kvd --help.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Exit codes.
const (
	exitFailed  = 1
	exitUsage   = 2
	exitRefused = 3
)

func main() {
	signal.Ignore(syscall.SIGPIPE) // a replica must outlive the reader of its log
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func noArgs(cmd *cobra.Command, args []string) error {
	if err := cobra.NoArgs(cmd, args); err != nil {
		return cli.Usage(err)
	}
	return nil
}

// run runs the command and returns its exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := &cobra.Command{
		Use:   "kvd",
		Short: "Run the key-value store",
		Long: `kvd is the server of a replicated key-value store with HTTP and Redis APIs. The store
stays available while a majority of its replicas is up.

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
	root.AddCommand(dev(), new(startOptions).command(), restore(), recoverCluster())
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	switch {
	case err == nil:
		return 0
	case cli.IsUsage(err) || cmd == root:
		fmt.Fprintf(stderr, "kvd: %v\nrun '%s --help' for usage\n", err, cmd.CommandPath())
		return exitUsage
	}
	fmt.Fprintf(stderr, "kvd: %v\n", err)
	if errors.Is(err, server.ErrDirectory) {
		return exitRefused
	}
	return exitFailed
}
