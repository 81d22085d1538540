package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// evict drops a file from the page cache. After a failed sync, Linux keeps pages that the disk lacks, and no later sync
// writes them. ext4 may even lose a later write to such a page, although its sync succeeds.
func evict(f *os.File) error {
	err := f.Sync()                                         // the kernel evicts no page that is still to be written
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // a sandbox may forbid the call
	return err
}
