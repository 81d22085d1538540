package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func (p *program) snapshot() *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot",
		Short: "Take a snapshot and compact the log of one replica",
		Long: `snapshot makes the first replica that is ready take a snapshot and compact its log.
Replicas also do this automatically; use the command to free disk space now, or to
test snapshots.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			index, err := p.client.Snapshot(cmd.Context())
			if err != nil {
				return err
			}
			return p.print(map[string]uint64{"index": index}, fmt.Sprintf("saved up to entry %d", index))
		},
	}
}

func (p *program) backup() *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "Write a backup of the store to a new file; a FILE of - is standard output",
		Long: `backup writes a backup with every acknowledged write to a new file. The cluster stays
available meanwhile. It warns if the replicas' states differ and none has a majority.

A FILE of - streams the backup to standard output, and the summary to standard error. If
the exit code is not 0, discard the output. In a pipeline, use the shell's pipefail.

To create a new cluster from the backup:

  kvd restore FILE --dir DIR --cluster NEW-NAME --member 1=HOST:PORT,HOST:PORT

A program on package server calls server.Restore instead.`,
		Example: `  kvctl backup monday
  set -o pipefail; kvctl backup - | gzip > monday.gz`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "-" {
				return p.streamBackup(cmd)
			}
			if _, err := os.Lstat(args[0]); err == nil {
				return cli.Usage(fmt.Errorf("%s already exists", args[0]))
			}
			f, err := createPart(args[0])
			if err != nil {
				return err
			}
			part := f.Name()
			n, err := p.client.Backup(cmd.Context(), f)
			if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
				return errors.Join(err, os.Remove(part))
			}
			if err := publish(part, args[0]); err != nil {
				return err
			}
			// A drop directory cannot be opened, and so cannot be synced.
			if err := osfs.SyncDir(filepath.Dir(args[0])); err != nil && !errors.Is(err, os.ErrPermission) {
				return fmt.Errorf("%s is complete, but may not survive a power loss: %w", args[0], err)
			}
			return p.print(p.describeBackup(cmd, args[0], n), fmt.Sprintf("%d bytes in %s", n, cli.Printable(args[0])))
		},
	}
}

// streamBackup writes a backup, and nothing else, to standard output.
func (p *program) streamBackup(cmd *cobra.Command) error {
	switch {
	case p.inShell:
		return cli.Usagef("the shell cannot write a backup to standard output; give a file")
	case isTerminal(p.out):
		return cli.Usagef("standard output is a terminal; redirect it, or give a file")
	}
	n, err := p.client.Backup(cmd.Context(), p.out)
	if err != nil {
		return fmt.Errorf("the backup is incomplete, so discard the output: %w", err)
	}
	return p.printTo(cmd.ErrOrStderr(), p.describeBackup(cmd, "-", n), fmt.Sprintf("%d bytes written to standard output", n))
}

// describeBackup returns the summary of a complete backup, and prints its warning if it has one.
func (p *program) describeBackup(cmd *cobra.Command, file string, size int64) madeBackup {
	made := madeBackup{Bytes: size, File: file}
	if p.isDisputed(cmd) {
		made.Warning = kvapi.DisputedBackup
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", made.Warning)
	}
	return made
}

type madeBackup struct {
	Bytes   int64  `json:"bytes"`
	File    string `json:"file"`
	Warning string `json:"warning,omitempty"`
}

// isDisputed reports whether a replica says that states differ and none has a majority.
func (p *program) isDisputed(cmd *cobra.Command) bool {
	ctx, cancel := p.withTimeout(cmd)
	defer cancel()
	var r node.Status
	answer, err := p.client.Call(ctx, http.MethodGet, "/v1/status", nil)
	return err == nil && json.Unmarshal(answer, &r) == nil && disputed(&r)
}

func (p *program) checkBackup() *cobra.Command {
	return &cobra.Command{
		Use:   "check-backup FILE",
		Short: "Verify a backup file; a FILE of - reads standard input",
		Long: `check-backup reads a whole backup and verifies its checksums. It needs no cluster. It
exits with 1 if the file is damaged, incomplete, not a backup, or from a newer version.`,
		Example: `  kvctl check-backup monday
  gunzip < monday.gz | kvctl check-backup -`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			in := p.in
			if args[0] != "-" {
				f, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer f.Close()
				in = f
			} else if p.inShell {
				return errShellInput
			}
			info, err := server.CheckBackup(in)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			b := checkedBackup{args[0], fmt.Sprintf("%016x", uint64(info.Cluster)), uint64(info.Last.Index), info.Bytes}
			return p.print(b, fmt.Sprintf("%s is intact: cluster %s up to entry %d, %d bytes of state",
				cli.Printable(b.File), b.Cluster, b.Index, b.StateBytes))
		},
	}
}

type checkedBackup struct {
	File       string `json:"file"`
	Cluster    string `json:"cluster"` // as in the header Seaworthy-Cluster
	Index      uint64 `json:"index"`
	StateBytes uint64 `json:"state_bytes"`
}

// createPart creates the file for an unfinished backup, which only its owner can read. It overwrites nothing.
func createPart(name string) (*os.File, error) {
	f, err := os.OpenFile(name+".part", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".part-")
	}
	return f, err
}

// publish gives a complete backup its final name, unless another file has taken that name meanwhile.
func publish(part, name string) error {
	err := os.Link(part, name) // unlike a rename, it never replaces a file
	if err == nil {
		return os.Remove(part)
	}
	if _, taken := os.Lstat(name); taken == nil {
		return fmt.Errorf("%s has appeared meanwhile; the backup is in %s", name, part)
	}
	return os.Rename(part, name) // the file system has no hard links
}
