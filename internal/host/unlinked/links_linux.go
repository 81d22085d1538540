package unlinked

import (
	"os"

	"golang.org/x/sys/unix"
)

// hasNoLinks asks only for the link count. A full stat would make recent kernels record the time of every later write.
func hasNoLinks(f *os.File) bool {
	c, err := f.SyscallConn()
	if err != nil {
		return false
	}

	var s unix.Statx_t
	var failed error
	err = c.Control(func(fd uintptr) {
		for failed = unix.EINTR; failed == unix.EINTR; {
			failed = unix.Statx(int(fd), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_NLINK, &s)
		}
	})
	return err == nil && failed == nil && s.Mask&unix.STATX_NLINK != 0 && s.Nlink == 0
}
