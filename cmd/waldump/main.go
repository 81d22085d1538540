// Command waldump reads the data directory of a replica that is not running, and says whether a start would be fine. It
// changes nothing. See waldump --help.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

const (
	exitDamage  = 1 // a start mends it, or says what is missing
	exitUsage   = 2 // or the directory cannot be read
	exitRefused = 3
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run runs the command and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	p := &program{out: bufio.NewWriter(stdout)}
	root := p.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteC()
	err = errors.Join(err, p.out.Flush())
	var usage usageError
	switch {
	case err == nil:
		return p.code
	case errors.As(err, &usage):
		fmt.Fprintf(stderr, "waldump: %v\nrun '%s --help' for usage\n", err, cmd.CommandPath())
	default:
		fmt.Fprintf(stderr, "waldump: %v\n", err)
	}
	return exitUsage
}

// program is what the commands share.
type program struct {
	out  *bufio.Writer
	json bool
	code int // exit code, unless the command returns an error
}

// usageError is an error that the help explains.
type usageError struct{ error }

func (p *program) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "waldump DIR",
		Short: "Look at the data directory of a replica",
		Long: `waldump reads the data directory of a replica that is not running, and changes
nothing in it. Without a command it verifies: it tries out a start in memory, and
says what the replica would find, what is damaged, and what a start would do
about it. While it reads, no replica can start there.`,
		Example: `  waldump /var/lib/replica                    would a start be fine?
  waldump log /var/lib/replica                what each write has changed
  waldump log /var/lib/replica --from 100 --to 120
  waldump snapshots /var/lib/replica
  waldump --json /var/lib/replica | jq .damage`,
		Args:          oneDirectory,
		Version:       buildinfo.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE:          func(_ *cobra.Command, args []string) error { return p.verify(args[0]) },
	}
	root.PersistentFlags().BoolVar(&p.json, "json", false, "write JSON, one object per line; the last line is the result")
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	root.AddCommand(&cobra.Command{
		Use:     "verify DIR",
		Short:   "Say whether a start would be fine, as waldump DIR does",
		Example: "  waldump verify /var/lib/replica",
		Args:    oneDirectory,
		RunE:    func(_ *cobra.Command, args []string) error { return p.verify(args[0]) },
	}, p.log(), &cobra.Command{
		Use:     "snapshots DIR",
		Short:   "Read all snapshots, and say what they hold",
		Example: "  waldump snapshots /var/lib/replica",
		Args:    oneDirectory,
		RunE:    func(_ *cobra.Command, args []string) error { return p.snapshots(args[0]) },
	})
	root.SetHelpTemplate(helpTemplate)
	return root
}

const helpTemplate = `{{with or .Long .Short}}{{. | trimTrailingWhitespaces}}

{{end}}{{.UsageString}}
Exit codes: 0 nothing is wrong, 1 something is damaged, and a start mends it or
gets what is missing from a leader, 2 wrong usage, or the directory cannot be
read or is in use, 3 a start would refuse.
`

func oneDirectory(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usageError{fmt.Errorf("%s needs one directory, and got %d", cmd.CommandPath(), len(args))}
	}
	return nil
}

func (p *program) log() *cobra.Command {
	var from, to uint64
	cmd := &cobra.Command{
		Use:   "log DIR",
		Short: "List the writes to the log, and what each has changed",
		Long: `log lists the frames of the log, one a line: a frame is what was written and made
durable at once. Entries are named index@term. Segments that a start has put
aside because they are damaged come last.

With --from or --to, only frames are listed that append, truncate or replace
entries in this range, or that cannot be read.`,
		Example: `  waldump log /var/lib/replica | less -S
  waldump log /var/lib/replica --from 100 --to 120
  waldump log /var/lib/replica --json | jq -r 'select(.damage) | .file'`,
		Args: oneDirectory,
		RunE: func(_ *cobra.Command, args []string) error {
			ranged := from > 0 || to > 0
			if to == 0 {
				to = 1<<64 - 1
			}
			if from > to {
				return usageError{fmt.Errorf("--from %d --to %d: no entry is in this range", from, to)}
			}
			return p.frames(args[0], func(f *wal.Frame) bool {
				return !ranged || f.Concerns(core.Index(from), core.Index(to))
			})
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().Uint64Var(&from, "from", 0, "the first `index`")
	cmd.Flags().Uint64Var(&to, "to", 0, "the last `index`")
	return cmd
}

// read has look read a directory, in which nothing can be changed.
func (p *program) read(path string, look func(vfs.Dir) error) error {
	if log := filepath.Join(path, "log"); isDir(log) {
		path = log // the data directory of a kvd has other files beside it
	}
	dir, err := osfs.OpenReadOnly(path)
	switch {
	case errors.Is(err, osfs.ErrLocked):
		return fmt.Errorf("%s is in use: a replica is running there. Stop it first, or look at a snapshot of its disk", path)
	case errors.Is(err, fs.ErrNotExist):
		return usageError{fmt.Errorf("%s is neither a directory nor a command", path)}
	case err != nil:
		return err
	}
	return errors.Join(look(dir), dir.Close())
}

// line writes one line of --json.
func (p *program) line(v any) error { return json.NewEncoder(p.out).Encode(v) }

// end writes the last line of --json, after some others.
func (p *program) end(found, damaged int) error {
	if damaged > 0 {
		p.code = exitDamage
	}
	if !p.json {
		return nil
	}
	return p.line(summaryLine{"summary", found, damaged, p.code})
}

// The lines of --json.
type (
	verdictLine struct {
		Type string `json:"type"`
		*wal.Verdict
		ExitCode int `json:"exit_code"`
	}
	frameLine struct {
		Type string `json:"type"`
		*wal.Frame
	}
	snapshotLine struct {
		Type string `json:"type"`
		*wal.SnapshotFile
	}
	summaryLine struct {
		Type     string `json:"type"`
		Found    int    `json:"found"`
		Damaged  int    `json:"damaged"`
		ExitCode int    `json:"exit_code"`
	}
)

func isDir(name string) bool {
	s, err := os.Stat(name)
	return err == nil && s.IsDir()
}
