package main

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// evict drops a file from the page cache, except for the pages that are still to be written or that a process has mapped.
func evict(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	return errors.Join(os.NewSyscallError("fadvise", err), f.Close())
}
