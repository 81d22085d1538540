package main

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// evictMetas drops bbolt's two meta pages from the page cache, unless they are still to be written. The other pages
// stay, because bbolt would read them back one at a time.
func evictMetas(path string) error {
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

	// The kernel evicts only whole folios, and the largest is as much as one page table maps.
	page := int64(os.Getpagesize())
	_ = unix.Fadvise(int(f.Fd()), 0, page*page/8, unix.FADV_DONTNEED) // a sandbox may forbid the call
	return nil
}
