//go:build seaworthy_exact

package kernel

import (
	"os"
	"syscall"
)

// files are the open files of all processes, by descriptor. It is an array so that the numbers, which can differ
// between runs, have no effect.
var files [1 << 14]struct {
	*os.File
	owner *Process
}

//go:norace
func opened(fd int, f *os.File) {
	if p := Current(); p != nil && fd > 2 && fd < len(files) {
		files[fd].File, files[fd].owner = f, p
	}
}

//go:norace
func closing(fd int) {
	if fd >= 0 && fd < len(files) {
		files[fd].File, files[fd].owner = nil, nil
	}
}

// readOnly reports whether the caller must not change files. A goroutine of a killed process may continue until it has
// unlocked a shared mutex, and by then the files belong to the next boot.
//
//go:norace
func readOnly() bool {
	p := Current()
	return p != nil && p.killed
}

// closeFiles unlocks and closes the files of a process. Closing alone would not release the lock of a file that is
// mapped into memory, or that a stopped goroutine is using.
//
//go:norace
func closeFiles(p *Process) {
	for fd := range files {
		if files[fd].owner == p {
			unlock(fd)
			_ = files[fd].Close()
		}
	}
}

func unlock(fd int) {
	_ = syscall.Flock(fd, syscall.LOCK_UN) // most files have no lock
	_ = syscall.FcntlFlock(uintptr(fd), setDescriptionLock, &syscall.Flock_t{Type: syscall.F_UNLCK})
	_ = syscall.FcntlFlock(uintptr(fd), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_UNLCK})
}

// syncFile replaces the sync of a file. Its errors are of type syscall.Errno.
//
//go:norace
func syncFile(fd int) error {
	if fd < 0 {
		return syscall.EBADF
	}
	var path string
	if fd < len(files) && files[fd].File != nil {
		path = files[fd].Name()
	}
	return takeSyncTime(path, beginSync(fd))
}

// takeSyncTime calls end between the two moments of a sync.
//
//go:norace
func takeSyncTime(path string, end func() error) error {
	report(Moment{Kind: Syncing, Path: path})
	if err := end(); err != nil {
		return err
	}
	report(Moment{Kind: Synced, Path: path})
	return nil
}
