package osfs

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// syncData calls fdatasync, which makes the contents and size durable but not the modification time. Syncing that would
// cost a second disk flush whenever the clock has advanced.
func syncData(f *os.File) error { return control(f, "sync", syscall.Fdatasync) }

// readInPages makes later reads of f fetch and cache single pages, and drops what is cached. Otherwise Linux reads ahead
// into folios of up to 2 MiB, and one bad sector fails every read of its folio.
func readInPages(f *os.File) error {
	return control(f, "advise", func(fd int) error {
		if err := unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM); err != nil {
			return err
		}
		return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)
	})
}

// evict drops the pages of f from the page cache, except for those that are still to be written.
func evict(f *os.File) {
	_ = control(f, "advise", func(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) }) // a sandbox may forbid it
}

// writeBack sends a range of the file to the disk and waits for that, which does not make it durable.
func writeBack(f *os.File, offset, length int64) error {
	return syncRange(f, offset, length, unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
}

// queueWriteBack is like writeBack, but does not wait.
func queueWriteBack(f *os.File, offset, length int64) error {
	return syncRange(f, offset, length, unix.SYNC_FILE_RANGE_WRITE)
}

// beginWriteBack waits for what it has sent to the disk before, and then sends the rest of the file without waiting. So
// the caller prepares the next piece while the disk writes this one.
func beginWriteBack(f *os.File) error {
	return syncRange(f, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
}

// syncRange does nothing where the kernel or a sandbox does not allow it.
func syncRange(f *os.File, offset, length int64, flags int) error {
	return control(f, "write back", func(fd int) error {
		err := unix.SyncFileRange(fd, offset, length, flags)
		if err == unix.ENOSYS || err == unix.EPERM || err == unix.EINVAL || err == unix.EOPNOTSUPP {
			return nil
		}
		return err
	})
}

// control makes a system call on the file, and repeats it while it is interrupted.
func control(f *os.File, op string, call func(fd int) error) error {
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = c.Control(func(fd uintptr) {
		for failed = syscall.EINTR; failed == syscall.EINTR; {
			failed = call(int(fd))
		}
	})
	if err != nil {
		return err
	}
	if failed != nil {
		return &fs.PathError{Op: op, Path: f.Name(), Err: failed}
	}
	return nil
}
