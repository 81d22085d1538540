package main

import (
	"cmp"
	"runtime"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// nap sleeps for about d. Go's timers would round that up to a millisecond.
func nap(d time.Duration) {
	if d <= 0 {
		return
	}
	t := syscall.NsecToTimespec(int64(d))
	for syscall.Nanosleep(&t, &t) == syscall.EINTR {
	}
}

// processor returns the CPU model, or else its architecture.
func processor() string {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return runtime.GOARCH
	}
	cpus, err := proc.CPUInfo()
	if err != nil || len(cpus) == 0 {
		return runtime.GOARCH
	}
	return cmp.Or(cpus[0].ModelName, runtime.GOARCH)
}
