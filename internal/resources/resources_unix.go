//go:build linux || darwin || freebsd

package resources

import (
	"math"
	"syscall"
)

// DiskFree returns the bytes available on the file system that holds path, or zero if that is unknown.
func DiskFree(path string) int64 {
	var fs syscall.Statfs_t
	if syscall.Statfs(path, &fs) != nil {
		return 0
	}
	return int64(fs.Bavail) * int64(fs.Bsize)
}

// DescriptorsMax returns how many files and sockets the process may have open.
func DescriptorsMax() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(uint64(limit.Cur), math.MaxInt32))
}
