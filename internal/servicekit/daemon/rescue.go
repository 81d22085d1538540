package daemon

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func (p *Program) restore() *cobra.Command {
	var dir, cluster string
	var members []string
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Create a new cluster from a backup; a FILE of - reads standard input",
		Long: `restore creates a data directory from a backup (kvctl backup). Its replica is the only
member of a new cluster. That cluster needs a new name, because replicas of the old
one may still be running. Restore on one machine only: start that replica, then let the
others join it with empty directories. A backup that this build could not start from,
such as that of another program or a later version, is refused with exit code 3.
A FILE of - reads standard input.

At the first start, log indexes and versions jump past all that the old cluster can
have issued. Sessions expire, and watches fail with "compacted".`,
		Example: p.expand(`  $name restore monday.backup --dir /var/lib/$name --cluster $name-2 --member 1=10.0.0.1:7000,10.0.0.1:8000
  $name start --id 1 --dir /var/lib/$name --cluster $name-2 --listen-peers 10.0.0.1:7000 --listen-clients 10.0.0.1:8000 ...
  $name start --id 2 --dir /var/lib/$name --cluster $name-2 --join 10.0.0.1:8000 --member 2=10.0.0.2:7000,10.0.0.2:8000 ...`),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || dir == "" || cluster == "" || len(members) == 0 {
				return cli.Usage(errors.New("restore needs a backup, --dir, --cluster and --member"))
			}
			return cli.RefuseDash("--dir", dir)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(members) > 1 {
				return cli.Usage(errors.New("restore takes one --member, the replica of this machine; the others join it later"))
			}
			first, err := parseMember(members[0])
			if err == nil {
				err = checkMember(first, nil)
			}
			if err != nil {
				return cli.Usage(err)
			}
			in := openBackup(cmd.Context(), args[0], cmd.InOrStdin())
			defer in.Close()
			backup := p.checkWhileRead(in)
			defer backup.wait()
			index, err := server.Restore(dir, clusterID(cluster), first, backup)
			if err != nil {
				return err
			}
			recordName(dir, cluster)
			fmt.Fprintf(cmd.OutOrStdout(),
				"%s has the state up to entry %d; start replica %d there with --cluster %s\n", cli.Printable(dir), index, first.ID, cluster)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "new data `directory`")
	cmd.Flags().StringVar(&cluster, "cluster", "", "`name` of the new cluster")
	cmd.Flags().StringArrayVar(&members, "member", nil, "its first member, as `ID=PEERS,CLIENTS`")
	return cmd
}

func (p *Program) recover() *cobra.Command {
	var dir, snapshotDir string
	var voters []uint
	accepted := false
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from the permanent loss of quorum; acknowledged writes may be lost",
		Long: `recover is for a cluster that has permanently lost a majority of its replicas, with
their disks. It makes the survivors the only members. ACKNOWLEDGED WRITES MAY BE
LOST: all those that only the lost replicas had.

If a majority can still be started with its disks, do that instead.

Otherwise stop all survivors. Choose the one with the newest log (waldump log DIR: the
highest term at its end, then the highest index), and run recover in its directory
only. --voters must include that replica. Start it, then the others, which discard
whatever they have beyond its log. Never start a lost replica again. A replica whose
state has diverged is refused: choose the next best.

recover cannot see the other survivors. Leave out of --voters each one of which waldump
says that it does not vote, or the cluster may still be unable to elect a leader.

The recovery takes effect at that start; until then, another recover can correct
--voters. Log indexes and versions jump past all that can have been issued, sessions
expire, and watches fail with "compacted".`,
		Example: p.expand(`  $name recover --dir /var/lib/$name --voters 1,4 --accept-lost-writes`),
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := errors.Join(cli.RefuseDash("--dir", dir), cli.RefuseDash("--snapshot-dir", snapshotDir)); err != nil {
				return err
			}
			switch {
			case dir == "":
				return cli.Usage(errors.New("--dir is missing"))
			case !accepted:
				return cli.Usage(errors.New("recovery may lose acknowledged writes; if there is no other way, pass --accept-lost-writes"))
			}
			var ids []core.ReplicaID
			for _, v := range voters {
				ids = append(ids, core.ReplicaID(v))
			}
			var id core.ReplicaID
			at := server.Offline{Dir: dir, SnapshotDir: snapshotDir}
			if err := whileLocked(dir, func() (err error) {
				if err = p.checkState(at); err == nil {
					id, err = at.Rescue(ids)
				}
				return err
			}); err != nil {
				return err
			}
			reportRecovery(cmd, at, id, ids)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "data `directory` of the replica with the newest log")
	cmd.Flags().StringVar(&snapshotDir, "snapshot-dir", "", snapshotDirUsage)
	cmd.Flags().UintSliceVar(&voters, "voters", nil, "`ids` of the surviving replicas (default: only the one in --dir)")
	cmd.Flags().Lookup("voters").DefValue = ""
	cmd.Flags().BoolVar(&accepted, "accept-lost-writes", false, "confirm that acknowledged writes may be lost")
	return cmd
}

// reportRecovery says what remains to be done after a recovery has been planned for replica id.
//
// The recovery lets that replica vote again, whatever it has lost, so alone it always elects itself. With other voters it needs
// their votes, which a survivor that has lost entries may refuse. Their directories are on other machines, so only the operator
// can rule that out.
func reportRecovery(cmd *cobra.Command, at server.Offline, id core.ReplicaID, voters []core.ReplicaID) {
	out := cmd.OutOrStdout()
	voters = slices.Compact(slices.Sorted(slices.Values(voters)))
	if len(voters) <= 1 {
		fmt.Fprintf(out, "replica %d is ready for recovery; start it, and never again a replica that is not in --voters\n", id)
		return
	}

	others := slices.DeleteFunc(slices.Clone(voters), func(v core.ReplicaID) bool { return v == id })
	fmt.Fprintf(out, `the recovery of replica %[1]d is planned, but it elects a leader only if at least %[2]d of the replicas %[3]d can vote
check each of them with waldump DIR/log; if too many do not vote, run recover again without those in --voters
then start replica %[1]d, then the other survivors, and never a lost replica again
`, id, len(voters)/2, others)

	// If the log cannot be read again, the start reports that.
	_ = at.Scan(func(c server.Contents) error {
		if c.Incomplete {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: replica %d has lost entries. If the others were copied or damaged in the same way, "+
				"they cannot vote, and no leader will be elected; run recover again with --voters %[1]d\n", id)
		}
		return nil
	})
}

const snapshotDirUsage = "its snapshot `directory`, if either directory was copied or moved since the last start"

// checkState refuses a data directory whose log is useless, because the state machine's files are missing.
func (p *Program) checkState(at server.Offline) error {
	state := filepath.Join(at.Dir, p.StateDir)
	if _, err := os.Lstat(state); p.StateDir == "" || err == nil {
		return nil
	}
	if needed, _ := at.NeedsState(); needed { // Rescue reports why a log cannot be opened
		return fmt.Errorf("%w: %s is missing; put it back, or recover another survivor", server.ErrDirectory, state)
	}
	return nil
}

func (p *Program) refetch() *cobra.Command {
	var dir, snapshotDir string
	cmd := &cobra.Command{
		Use:   "refetch",
		Short: "Prepare a replica whose state is lost or corrupt to get it from the leader",
		Long: `refetch is for a stopped replica that cannot run because the files of its state are
lost or corrupt. It renames what is left of them to DIR/` + p.StateDir + `.old, and discards the log
that depends on them. At its next start the replica gets the state from the leader. It
keeps its id and its votes.

Make sure that the other replicas have their state: this cannot be undone. If a
majority refetches, the cluster needs restore or recover.`,
		Example: p.expand(`  $name refetch --dir /var/lib/$name`),
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := errors.Join(cli.RefuseDash("--dir", dir), cli.RefuseDash("--snapshot-dir", snapshotDir)); err != nil {
				return err
			}
			if dir == "" {
				return cli.Usage(errors.New("--dir is missing"))
			}
			return whileLocked(dir, func() error { return p.discardState(dir, snapshotDir, cmd.OutOrStdout()) })
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "data `directory` of the replica")
	cmd.Flags().StringVar(&snapshotDir, "snapshot-dir", "", snapshotDirUsage)
	return cmd
}

// discardState sets the state machine's files aside, and discards a log that depends on them.
func (p *Program) discardState(dir, snapshotDir string, out io.Writer) error {
	state := filepath.Join(dir, p.StateDir)
	if _, err := os.Lstat(state + ".old"); err == nil {
		return fmt.Errorf("%s.old is left from an earlier refetch; remove it first", state)
	}
	if other := filepath.Join(dir, p.StateCopy); p.StateCopy != "" {
		_, currentErr := os.Lstat(other)
		if _, err := os.Lstat(other + ".old"); err == nil && currentErr == nil {
			return fmt.Errorf("%s.old is left from an earlier refetch; remove it first", other)
		}
	}
	at := server.Offline{Dir: dir, SnapshotDir: snapshotDir}
	if err := at.Refetch(); err != nil {
		return err
	}
	if other := filepath.Join(dir, p.StateCopy); p.StateCopy != "" {
		if err := os.Rename(other, other+".old"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := os.Rename(state, state+".old"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := osfs.SyncDir(dir); err != nil {
		return err
	}
	fmt.Fprintln(out, "at its next start, the replica gets its state from the leader, or from its own log if that is complete")
	return nil
}
