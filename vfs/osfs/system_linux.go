package osfs

import (
	"io/fs"
	"os"
	"syscall"
)

// syncData calls fdatasync, which makes the contents and size durable but not the modification time. Syncing that would
// cost a second disk flush whenever the clock has advanced.
func syncData(f *os.File) error {
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var synced error
	err = c.Control(func(fd uintptr) {
		for synced = syscall.EINTR; synced == syscall.EINTR; {
			synced = syscall.Fdatasync(int(fd))
		}
	})
	if err != nil {
		return err
	}
	if synced != nil {
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: synced}
	}
	return nil
}
