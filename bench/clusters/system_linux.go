package main

import (
	"syscall"
	"time"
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
