package backupfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// retainedName matches the names of the files that Retain writes, which sort by index.
var retainedName = regexp.MustCompile(`^snapshot-[0-9]{20}\.backup$`)

// partName is the file that Retain is writing. It is never a usable backup.
const partName = "snapshot.part"

// Dir is a directory of retained backups. Calls of its methods must not overlap.
type Dir struct {
	Path    string
	Cluster core.ClusterID
	// CheckPath returns an error if Path no longer leads to the replica's own directory.
	CheckPath func() error
}

// Retain has write fill the file for the snapshot at index, unless that exists, and keeps only the latest files.
func (d Dir) Retain(index core.Index, filesMax int, write func(io.Writer) error) error {
	if err := d.CheckPath(); err != nil {
		return err
	}
	_ = d.Prune(filesMax) // the new file may need the space; a failure is reported below
	if err := osfs.MakeDir(d.Path); err != nil {
		return err
	}
	root, err := os.OpenRoot(d.Path) // a mount may change during a long write
	if err != nil {
		return err
	}
	defer root.Close()

	name := fmt.Sprintf("snapshot-%020d.backup", index)
	if _, err := root.Lstat(name); err == nil { // from before a restart
		return nil
	}
	f, err := root.OpenFile(partName, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, root.Remove(partName))
	}
	if err := errors.Join(root.Rename(partName, name), osfs.SyncDir(d.Path)); err != nil {
		return err
	}
	return d.Prune(filesMax)
}

// Prune removes all but the latest backups of the cluster. Other files stay, and do not count: a backup is obsolete only
// if later ones of the same cluster replace it.
func (d Dir) Prune(filesMax int) error {
	root, err := os.OpenRoot(d.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer root.Close()
	if err := d.CheckPath(); err != nil {
		return err
	}

	_ = root.Remove(partName)                // a crash may have left it
	files, err := fs.ReadDir(root.FS(), ".") // sorted
	files = slices.DeleteFunc(files, func(f fs.DirEntry) bool { return !d.owns(root, f) })
	for ; err == nil && len(files) > filesMax; files = files[1:] {
		err = root.Remove(files[0].Name())
	}
	return err
}

func (d Dir) owns(root *os.Root, entry fs.DirEntry) bool {
	if !entry.Type().IsRegular() || !retainedName.MatchString(entry.Name()) {
		return false
	}
	f, err := root.Open(entry.Name())
	if err != nil {
		return false
	}
	defer f.Close()

	head, err := ReadHead(bufio.NewReader(f))
	return err == nil && head.Cluster == d.Cluster
}
