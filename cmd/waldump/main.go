// Command waldump inspects the write-ahead log and snapshots in the data directory of a stopped replica, and reports
// whether the replica could start. It never modifies the directory. See waldump --help.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

const (
	exitDamage  = 1 // startup repairs the damage, or reports what is missing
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
	switch {
	case err == nil:
		return p.code
	case cli.IsUsage(err):
		fmt.Fprintf(stderr, "waldump: %s\nrun '%s --help' for usage\n", cli.Harmless(err.Error()), cmd.CommandPath())
	default:
		fmt.Fprintf(stderr, "waldump: %s\n", cli.Harmless(err.Error()))
	}
	if errors.Is(err, system.ErrOutdated) {
		return exitRefused
	}
	return exitUsage
}

// program holds the state that the subcommands share.
type program struct {
	out         *bufio.Writer
	json        bool
	snapshotDir string
	code        int // exit code, unless the command returns an error
}

func (p *program) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "waldump DIR",
		Short: "Inspect the data directory of a replica",
		Long: `waldump inspects the write-ahead log and snapshots in the data directory of a
stopped replica. It never modifies the directory, and no replica can start there
while it reads.

Without a command, waldump verifies the directory: it runs startup recovery in
memory, and reports the state that the replica would find, any damage, and how
startup would handle that damage.`,
		Example: `  waldump /var/lib/replica                    could the replica start?
  waldump log /var/lib/replica                list what each write changed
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
	root.PersistentFlags().StringVar(&p.snapshotDir, "snapshot-dir", "", "`directory` of the snapshots (default: the one that DIR records)")
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Name() == cobra.ShellCompRequestCmd { // there, "-" begins a flag
			return nil
		}
		return errors.Join(cli.RefuseDash("DIR", args...), cli.RefuseDash("--snapshot-dir", p.snapshotDir))
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cli.Usage(err) })
	root.AddCommand(&cobra.Command{
		Use:     "verify DIR",
		Short:   "Report whether the replica could start (the default command)",
		Example: "  waldump verify /var/lib/replica",
		Args:    oneDirectory,
		RunE:    func(_ *cobra.Command, args []string) error { return p.verify(args[0]) },
	}, p.log(), &cobra.Command{
		Use:     "snapshots DIR",
		Short:   "Verify all snapshots and list their contents",
		Example: "  waldump snapshots /var/lib/replica",
		Args:    oneDirectory,
		RunE:    func(_ *cobra.Command, args []string) error { return p.snapshots(args[0]) },
	})
	root.SetHelpTemplate(helpTemplate)
	return root
}

const helpTemplate = `{{with or .Long .Short}}{{. | trimTrailingWhitespaces}}

{{end}}{{.UsageString}}
Exit codes:
  0  nothing is wrong
  1  there is damage, which startup repairs or fetches again from a leader
  2  usage error, or the directory is unreadable or in use
  3  the replica would refuse to start
`

func oneDirectory(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return cli.Usagef("%s needs one directory, and got %d", cmd.CommandPath(), len(args))
	}
	return nil
}

func (p *program) log() *cobra.Command {
	var from, to uint64
	cmd := &cobra.Command{
		Use:   "log DIR",
		Short: "List the writes to the log and what each one changed",
		Long: `log lists the frames of the log, one per line. A frame is the data that was written
and synced together. Entries are shown as index@term. Segments that startup has
quarantined as damaged come last.

With --from or --to, log lists only the frames that append, truncate or replace
entries in that range, and the frames that cannot be read.`,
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
				return cli.Usagef("--from %d --to %d: no entry is in this range", from, to)
			}
			return p.frames(args[0], func(f *wal.Frame) bool {
				return !ranged || f.Concerns(core.Index(from), core.Index(to))
			})
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().Uint64Var(&from, "from", 0, "the first `index` to list")
	cmd.Flags().Uint64Var(&to, "to", 0, "the last `index` to list")
	return cmd
}

// read opens the directory at path read-only and passes it to look.
func (p *program) read(path string, look func(vfs.Dir) error) error {
	dir, data, err := openLog(path)
	if err != nil {
		return err
	}
	all, err := p.addSnapshots(data, dir)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	return errors.Join(look(all), all.Close())
}

// openLog opens the log at path read-only, and returns it with the path of the data directory that it may be a part of.
func openLog(path string) (dir *osfs.Dir, data string, err error) {
	if log := filepath.Join(path, "log"); isDir(log) {
		path = log // kvd keeps the log in a subdirectory of its data directory.
	}
	dir, err = osfs.OpenReadOnly(path)
	switch {
	case errors.Is(err, osfs.ErrLocked):
		return nil, "", fmt.Errorf("%s is in use: a replica is running there. Stop it first, or look at a snapshot of its disk", path)
	case errors.Is(err, fs.ErrNotExist):
		return nil, "", cli.Usagef("%s is neither a directory nor a command", path)
	}
	return dir, filepath.Join(path, ".."), err
}

// addSnapshots adds a separate snapshot directory to the log, if the data directory has one.
func (p *program) addSnapshots(data string, log system.LogDir) (system.LogDir, error) {
	identity := readIdentity(data)
	path := p.snapshotDir
	if identity.Snapshots != nil {
		path = cmp.Or(path, identity.Snapshots.In(data))
		owner, last, err := system.ReadOwner(path)
		if err != nil || owner != identity.Snapshots.Owner {
			return nil, cmp.Or(err, fmt.Errorf("the snapshots of %s are not in %s; mount them, or give --snapshot-dir", data, path))
		}
		if p.snapshotDir == "" && last != "" && !system.SameDir(last, data) {
			return nil, fmt.Errorf("the snapshots in %s belong to %s; give those of %s as --snapshot-dir", path, last, data)
		}
	}
	if path == "" {
		return log, nil
	}
	snapshots, err := osfs.OpenReadOnly(path)
	if err != nil {
		return nil, err
	}
	if _, err := system.CheckGeneration(log, snapshots, path, 0); err != nil {
		return nil, errors.Join(err, snapshots.Close())
	}
	return system.JoinSnapshots(log, snapshots), nil
}

// line writes one line of --json.
func (p *program) line(v any) error { return json.NewEncoder(p.out).Encode(v) }

// end sets the exit code of a listing, and writes its summary line if --json is set.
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
