package bolt

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// suspectSuffix is appended to the name of an engine's file to name the mark of kv.SuspectEngine. The mark is a file of its
// own, because a damaged file must not be written, and it is empty, so that it fits on a full disk.
const suspectSuffix = ".suspect"

func isSuspect(file string) bool {
	_, err := os.Lstat(file + suspectSuffix)
	return !errors.Is(err, fs.ErrNotExist)
}

// Suspect implements kv.SuspectEngine.
func (d *Durable) Suspect() bool { return d.suspect }

// SetSuspect implements kv.SuspectEngine.
func (d *Durable) SetSuspect(suspect bool) error {
	if err := d.dir.Check(); err != nil {
		return err
	}
	mark := d.engine.name + suspectSuffix
	if !suspect {
		return remove(mark)
	}

	f, err := os.OpenFile(mark, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), osfs.SyncDir(filepath.Dir(mark)))
}
