//go:build !(linux || darwin || freebsd || windows)

package system

import "math"

// DiskFree returns zero, for unknown.
func DiskFree(string) int64 { return 0 }

// DescriptorsMax returns a number that stands for no limit.
func DescriptorsMax() int { return math.MaxInt32 }
