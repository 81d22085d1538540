package bolt

import (
	"os"

	"golang.org/x/sys/unix"
)

// prefetch starts to read a part of a file into the page cache.
func prefetch(file *os.File, offset, length int64) {
	_ = unix.Fadvise(int(file.Fd()), offset, length, unix.FADV_WILLNEED) // it is only advice
}
