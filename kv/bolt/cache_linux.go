package bolt

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// prefetch starts to read a part of a file into the page cache.
func prefetch(file *os.File, offset, length int64) {
	_ = unix.Fadvise(int(file.Fd()), offset, length, unix.FADV_WILLNEED) // it is only advice
}

// beginWriteBack starts to write the changed pages of a file to the disk. It must not wait for them, because that would take
// the report of a write error away from the next sync.
func beginWriteBack(file *os.File) {
	_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // the sync writes whatever is left
}

// evictMetas drops bbolt's two meta pages from the page cache, unless they are still to be written. After a failed sync, Linux
// keeps a page that the disk lacks, and no later sync writes it.
func evictMetas(name string) error {
	file, err := os.OpenFile(name, os.O_RDWR, 0) // as NFS requires for the lock
	if err != nil {
		return err
	}

	// The kernel evicts no page that is mapped, and bbolt holds its lock for as long as its map.
	deadline := time.Now().Add(lockTimeout)
	for unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == unix.EWOULDBLOCK {
		if time.Now().After(deadline) {
			return errors.Join(errInUse, file.Close())
		}
		time.Sleep(lockTimeout / 10)
	}

	// The kernel evicts only whole folios, and the largest is as much as one page table maps.
	page := int64(os.Getpagesize())
	_ = unix.Fadvise(int(file.Fd()), 0, page*page/8, unix.FADV_DONTNEED) // a sandbox may forbid the call
	return file.Close()
}
