//go:build darwin || freebsd

package system

import "syscall"

// blockBytes returns the unit of fs.Bavail.
func blockBytes(fs *syscall.Statfs_t) int64 { return int64(fs.Bsize) }
