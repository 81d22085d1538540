//go:build unix

package cli

import (
	"syscall"
	"time"
)

// CPUTime returns the CPU time that this process has used on all cores, user and system.
func CPUTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
