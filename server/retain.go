package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// backupsName is the directory of the snapshots that Config.RetainSnapshots keeps, within the data directory.
const backupsName = "backups"

// retainedName matches the names of those files, which sort by index.
var retainedName = regexp.MustCompile(`^snapshot-[0-9]{20}\.backup$`)

// offerSnapshot has a new snapshot retained. It replaces an older one that is still waiting.
func (s *Server) offerSnapshot(at core.Snapshot) {
	if at.IsMarker() { // from a start without Config.RetainSnapshots
		return
	}
	select {
	case <-s.retained:
	default:
	}
	s.retained <- at // only the loop sends
}

// retainSnapshots copies new snapshots to backup files until the server is closed.
func (s *Server) retainSnapshots() {
	for {
		select {
		case <-s.context.Done():
			return
		case at := <-s.retained:
			if err := s.retain(&at); err != nil && !errors.Is(err, replica.ErrNoSnapshot) && !isClosed(s.closed) {
				s.logger.Error("cannot retain a snapshot as a backup file", "index", at.Index, "error", err)
			}
		}
	}
}

func (s *Server) retain(at *core.Snapshot) error {
	dir := filepath.Join(s.config.Dir, backupsName)
	name, part := filepath.Join(dir, fmt.Sprintf("snapshot-%020d.backup", at.Index)), filepath.Join(dir, "snapshot.part")
	if _, err := os.Lstat(name); err == nil { // from before a restart
		return nil
	}
	if err := osfs.MakeDir(dir); err != nil {
		return err
	}
	f, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(s.writeBackup(f, at), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(part))
	}
	if err := errors.Join(os.Rename(part, name), osfs.SyncDir(dir)); err != nil {
		return err
	}
	files, err := os.ReadDir(dir) // sorted
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool { return !retainedName.MatchString(f.Name()) })
	for ; err == nil && len(files) > s.config.RetainSnapshots; files = files[1:] {
		err = os.Remove(filepath.Join(dir, files[0].Name()))
	}
	return err
}
