package daemon

import (
	"bufio"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Inspector is an App that can print its data. Its program has the command inspect.
type Inspector interface {
	// Inspect writes c as JSON. dir is the data directory, or empty for a backup.
	Inspect(dir string, c server.Contents, out io.Writer) error
}

// inspect returns the command inspect, or nil if the program has none.
func (p *Program) inspect() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect DIR|BACKUP",
		Short: "Print the state and the logged commands of a stopped replica or a backup",
		Long: `inspect reads the data directory of a stopped replica, or a backup file. It replays the
log in memory, and prints each command and the final state as JSON. It changes nothing.

To rehearse an upgrade, run it with both builds and compare the output. If this build
cannot read the data, or a command panics, the output ends with the error, and the exit
code is 3.

Of a state in its own database, inspect prints only the commands.`,
		Example: p.expand(`  $name inspect nightly.backup | jq .state
  diff <(old/$name inspect /var/lib/$name) <(new/$name inspect /var/lib/$name)`),
	}
	f := cmd.Flags()
	app := p.Flags(f)
	var snapshotDir string
	row(f, f.StringVar, &snapshotDir, "snapshot-dir", "",
		"where the replica's snapshots are, if they have been moved or copied", yields)
	inspector, ok := app.(Inspector)
	if !ok {
		return nil
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return cli.Usage(errors.New("give one data directory or backup file"))
		}
		if err := app.Check(); err != nil {
			return cli.Usage(err)
		}

		path := args[0]
		if err := errors.Join(cli.RefuseDash("DIR or BACKUP", path), cli.RefuseDash("--snapshot-dir", snapshotDir)); err != nil {
			return err
		}
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			return inspectBackup(path, inspector, cmd.OutOrStdout())
		}
		return server.Offline{Dir: path, SnapshotDir: snapshotDir}.Scan(func(c server.Contents) error {
			return inspector.Inspect(path, c, cmd.OutOrStdout())
		})
	}
	return cmd
}

// inspectBackup reads the file twice, so that nothing is printed of a damaged one.
func inspectBackup(path string, inspector Inspector, out io.Writer) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	info, err := server.CheckBackup(file)
	if err != nil {
		return err
	}
	if _, err := file.Seek(-int64(info.Bytes), io.SeekEnd); err != nil {
		return err
	}
	return sticky.Read(bufio.NewReader(file), func(r io.Reader) error {
		return inspector.Inspect("", server.Contents{Snapshot: r, SnapshotIndex: info.Last.Index, Commit: info.Last.Index}, out)
	})
}
