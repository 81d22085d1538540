package bolt

import (
	"errors"
	"fmt"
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

// evict syncs a file, and drops all of it from the page cache. After a failed sync, by this process or an earlier one, a
// cached page can be wrong in two ways:
//
//   - Linux keeps the page although the disk lacks it, and no later sync writes it. A meta page would show a commit that a
//     reboot undoes.
//   - If the page was the first write to its block, ext4 in Linux 6.12 leaves the block marked as unwritten, and forgets
//     that for as long as the page is cached. Later writes to it sync without an error, and read back as zeros after a reboot.
//
// The second can strike any page that a commit may use, also below the high-water mark, because a free page may be a hole.
func evict(name string) error {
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

	// Nor does it evict a page that is still to be written.
	err = file.Sync()
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // a sandbox may forbid the call
	return errors.Join(err, file.Close())
}

// changeStamp returns a text that changes with each write to a file, or "" if the file cannot be examined.
func changeStamp(name string) string {
	var s unix.Stat_t
	if err := unix.Stat(name, &s); err != nil {
		return ""
	}
	return fmt.Sprintf("%016x %016x %016x %016x\n", s.Dev, s.Ino, s.Size, s.Ctim.Nano())
}
