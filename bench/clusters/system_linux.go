package main

import (
	"syscall"
	"time"
)

// nap sleeps for about d. Go's timers would round that up to a millisecond.
func nap(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil)
}
