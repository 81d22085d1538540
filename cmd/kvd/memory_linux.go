package main

import (
	"fmt"
	"math"
	"os"
	"syscall"
)

// processLimit returns the memory that ulimit -d and ulimit -v allow, or zero if they are not set.
func processLimit() uint64 {
	get := func(resource int) uint64 {
		var limit syscall.Rlimit
		if syscall.Getrlimit(resource, &limit) != nil || limit.Cur >= math.MaxInt64 {
			return 0
		}
		return limit.Cur
	}
	addresses := get(syscall.RLIMIT_AS)
	if text, err := os.ReadFile("/proc/self/statm"); err == nil && addresses != 0 {
		var pages uint64
		_, _ = fmt.Sscan(string(text), &pages) // the Go runtime reserves about a gigabyte that it never uses
		addresses -= min(pages*uint64(os.Getpagesize()), addresses-1)
	}
	return smallest(get(syscall.RLIMIT_DATA), addresses)
}
