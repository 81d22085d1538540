//go:build unix

package osfs

import (
	"errors"
	"os"
	"syscall"
)

// takeLock takes an exclusive lock, which lasts until the file is closed or the process exits.
func takeLock(f *os.File) error { return flock(f, syscall.LOCK_EX) }

// shareLock is like takeLock, but takes a shared lock.
func shareLock(f *os.File) error { return flock(f, syscall.LOCK_SH) }

// releaseLock releases any lock of the file, also for the copies of its descriptor.
func releaseLock(f *os.File) {
	_ = flock(f, syscall.LOCK_UN) // after a failure, the lock ends with the last descriptor
}

func flock(f *os.File, how int) error {
	err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }
