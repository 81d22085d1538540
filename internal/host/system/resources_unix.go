//go:build linux || darwin || freebsd

package system

import (
	"math"
	"syscall"
)

// DiskFree returns the bytes available on the file system that holds path, or zero if that is unknown. A full one has 1.
func DiskFree(path string) int64 {
	var fs syscall.Statfs_t
	if syscall.Statfs(path, &fs) != nil {
		return 0
	}
	return availableBytes(&fs)
}

func availableBytes(fs *syscall.Statfs_t) int64 {
	unit := blockBytes(fs)
	if unit <= 0 || (fs.Blocks == 0 && fs.Bavail == 0) { // some FUSE file systems report no sizes
		return 0
	}
	blocks := min(uint64(max(fs.Bavail, 0)), uint64(math.MaxInt64/unit)) // FreeBSD's is negative within the reserve
	return max(int64(blocks)*unit, 1)
}

// DescriptorsMax returns how many files and sockets the process may have open.
func DescriptorsMax() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(uint64(limit.Cur), math.MaxInt32))
}
