package main

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// evict drops a file from the page cache, except for the pages that are still to be written.
func evict(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	// The kernel evicts no page that is mapped, and bbolt holds this lock for as long as its map.
	deadline := time.Now().Add(lockTimeout)
	for {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			break
		}
		if err != unix.EWOULDBLOCK || time.Now().After(deadline) {
			return fmt.Errorf("lock %s, which another process may be using: %w", path, err)
		}
		time.Sleep(lockTimeout / 20)
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // a sandbox may forbid the call
	return nil
}
