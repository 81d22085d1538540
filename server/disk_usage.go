package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// DiskUsage describes the space of a data directory, together with Config.SnapshotDir.
type DiskUsage struct {
	// UsedBytes is the size of all files in the directory, including any that the state machine keeps there.
	UsedBytes int64
	// FreeBytes is the space available on its file system, or on the fullest of several. It is zero if that is unknown.
	FreeBytes int64
}

// DiskUsage measures the data directory. Unlike [Server.Status], it waits for the disk. It omits subdirectories that it
// may not read, such as lost+found.
func (s *Server) DiskUsage() (DiskUsage, error) {
	usage, err := measure(s.config.Dir)
	if apart := s.dir.Identity().Snapshots; apart != nil && err == nil {
		var more DiskUsage
		more, err = measure(s.config.SnapshotDir)
		if filepath.IsAbs(apart.Path) { // otherwise it has been counted
			usage.UsedBytes += more.UsedBytes
		}
		usage.FreeBytes = min(usage.FreeBytes, more.FreeBytes)
	}

	log, _ := s.dir.Volumes() // the log may have a volume of its own
	usage.FreeBytes = min(usage.FreeBytes, system.At(log).DiskFree(log))
	return usage, err
}

func measure(dir string) (DiskUsage, error) {
	usage := DiskUsage{FreeBytes: system.At(dir).DiskFree(dir)}
	err := fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil {
				usage.UsedBytes += info.Size()
			}
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // the log removes files at any time
			return nil
		}
		return err
	})
	return usage, err
}
