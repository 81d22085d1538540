package bolt

import (
	"os"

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
