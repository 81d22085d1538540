package system

import (
	"math"

	"golang.org/x/sys/windows"
)

// DiskFree returns the bytes available on the volume that holds the directory path, or zero if that is unknown.
// A full one has 1.
func DiskFree(path string) int64 {
	var available uint64
	name, err := windows.UTF16PtrFromString(path)
	if err != nil || windows.GetDiskFreeSpaceEx(name, &available, nil, nil) != nil {
		return 0
	}
	return max(int64(min(available, math.MaxInt64)), 1)
}

// DescriptorsMax returns a number that stands for no limit.
func DescriptorsMax() int { return math.MaxInt32 }
