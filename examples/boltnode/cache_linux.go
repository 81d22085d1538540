package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// reload replaces the cached pages of a file by what the disk has. After a failed sync, Linux keeps pages that the disk
// lacks, and no later sync writes them. ext4 may even lose a later write to such a page, although its sync succeeds.
func reload(path string) error {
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

	// Nor does it evict a page that is still to be written.
	err = f.Sync()
	if err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // a sandbox may forbid the call

	// bbolt would read the log and the snapshot back one page at a time. An error matters only in a page that it needs.
	_, _ = io.Copy(io.Discard, f)
	return nil
}
