package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
)

func (p *program) snapshot() *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot",
		Short: "Have a replica save its state now, and cut its log",
		Long: `snapshot has the first replica that answers save its state now. Replicas do that by
themselves; this is for those who want to free the disk, or try it out.`,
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
		Short: "Write the whole state of the store to a new file",
		Long: `backup writes everything that was acknowledged so far to a new file. The cluster goes on
meanwhile. To begin a new cluster with it:

  kvd restore FILE --dir DIR --cluster NEW-NAME --member 1=HOST:PORT,HOST:PORT`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := os.Lstat(args[0]); err == nil {
				return usageError{fmt.Errorf("%s is there already", args[0])}
			}
			f, err := os.CreateTemp(filepath.Dir(args[0]), filepath.Base(args[0])+".part-") // only its owner can read it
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
			return p.print(map[string]any{"file": args[0], "bytes": n}, fmt.Sprintf("%d bytes in %s", n, args[0]))
		},
	}
}

// publish gives a complete backup its name, unless a file has taken that name meanwhile.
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
