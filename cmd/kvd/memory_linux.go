package main

import (
	"fmt"
	"math"
	"os"
	"syscall"
)

// processLimit returns the memory that ulimit -d and ulimit -v still allow, or zero if they are not set. Both count
// mappings that are never used: the stacks of threads, and for -v about a gigabyte that the Go runtime reserves.
func processLimit() uint64 {
	var all, data, other uint64 // pages
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		_, _ = fmt.Sscan(string(text), &all, &other, &other, &other, &other, &data)
	}
	left := func(resource int, pages uint64) uint64 {
		var limit syscall.Rlimit
		if syscall.Getrlimit(resource, &limit) != nil || limit.Cur == 0 || limit.Cur >= math.MaxInt64 {
			return 0
		}
		return limit.Cur - min(pages*uint64(os.Getpagesize()), limit.Cur-1)
	}
	return smallest(left(syscall.RLIMIT_DATA, data), left(syscall.RLIMIT_AS, all))
}
