package server

import (
	"errors"
	"io/fs"
	"os"

	"github.com/seaworthy-raft/seaworthy/internal/system"
)

// DiskUsage describes the space of a data directory.
type DiskUsage struct {
	// UsedBytes is the size of all files in the directory, including any that the state machine keeps there.
	UsedBytes int64
	// FreeBytes is the space available on its file system. It is zero if that is unknown.
	FreeBytes int64
}

// DiskUsage measures the data directory. Unlike [Server.Status], it waits for the disk. It omits subdirectories that it
// may not read, such as lost+found.
func (s *Server) DiskUsage() (DiskUsage, error) {
	usage := DiskUsage{FreeBytes: system.At(s.config.Dir).DiskFree(s.config.Dir)}
	err := fs.WalkDir(os.DirFS(s.config.Dir), ".", func(_ string, entry fs.DirEntry, err error) error {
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
