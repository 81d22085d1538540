package osfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// The bytes of a directory that its writer and its readers lock.
const (
	writerByte = iota
	readerByte
)

// lockDir locks the directory itself, because an operator may take the lock file for a stale one, and delete it. The lock
// file remains necessary for earlier releases, and for file systems that cannot lock a directory.
//
// The program may hold flock(2) on its own directory, so these are open file description locks, which are independent of
// that. A directory cannot be opened for writing, so it has only shared ones: each user sets its own, and then looks for
// those of others.
func lockDir(dir *os.File, readOnly bool) error {
	own := unix.Flock_t{Type: unix.F_RDLCK, Start: writerByte, Len: 1}
	other := unix.Flock_t{Type: unix.F_WRLCK, Start: writerByte, Len: 2}
	if readOnly {
		own.Start = readerByte
		other.Len = 1
	}

	if unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &own) != nil || unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, &other) != nil {
		return nil // the lock file must suffice
	}
	if other.Type != unix.F_UNLCK {
		return ErrLocked
	}
	return nil
}

// unlockDir releases any lock that lockDir has set.
func unlockDir(dir *os.File) {
	_ = unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK}) // where it fails, so has lockDir
}
