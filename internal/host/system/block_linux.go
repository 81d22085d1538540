package system

import (
	"cmp"
	"syscall"
)

// blockBytes returns the unit of fs.Bavail. On Linux, Bsize is only the preferred size of a transfer, which can be much
// larger, as on Docker Desktop's mounts.
func blockBytes(fs *syscall.Statfs_t) int64 { return int64(cmp.Or(fs.Frsize, fs.Bsize)) }
