//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"io"
	"slices"
	"syscall"
	"time"
	"unsafe"
)

// File locks are real, with two exceptions. A blocking call polls, because it would otherwise stop the whole simulation,
// including the holder. Record locks are emulated, because they belong to the real process, which all simulated ones share.

// The commands of fcntl for the locks of an open file description, besides setDescriptionLock.
const (
	getDescriptionLock   = 36
	awaitDescriptionLock = 38
)

// lockPoll is the time between two attempts to get a lock.
const lockPoll = 5 * time.Millisecond

// awaitLock retries a non-blocking lock call until the lock is free. fd is the program's descriptor.
func (c *call) awaitLock(fd uintptr, attempt func() syscall.Errno) syscall.Errno {
	for d := descriptorOf(fd); descriptorOf(fd) == d; {
		if err := attempt(); err != syscall.EAGAIN {
			return err
		}
		outside(func() { time.Sleep(lockPoll) })
	}
	return syscall.EBADF
}

func (c *call) attempt() syscall.Errno {
	_, err := c.perform()
	return err
}

func (c *call) flock() syscall.Errno {
	if c.Args[1]&syscall.LOCK_NB != 0 {
		return c.attempt()
	}
	c.Args[1] |= syscall.LOCK_NB
	return c.awaitLock(c.Args[0], c.attempt)
}

// A recordLocks holds the record locks that a process has on a file outside its disk. They are the locks of a description
// that only the kernel uses, so they exclude other processes but not each other.
type recordLocks struct {
	node *inode
	fd   uintptr
}

// lockRecord makes the call fcntl with F_GETLK, F_SETLK or F_SETLKW.
func (c *call) lockRecord() syscall.Errno {
	fd, command := c.Args[0], c.Args[1]
	d := descriptorOf(fd)
	attempt := c.attempt
	if command == syscall.F_SETLKW {
		c.Args[1] = syscall.F_SETLK
	}
	if d != nil && d.disk == nil && c.Args[2] != 0 {
		attempt = func() syscall.Errno { return c.lockDescription(d.node) }
	}

	if command == syscall.F_SETLKW {
		return c.awaitLock(fd, attempt)
	}
	return attempt()
}

// lockDescription replaces F_GETLK or F_SETLK with a call on the process's recordLocks.
func (c *call) lockDescription(node *inode) syscall.Errno {
	lock := *(*syscall.Flock_t)(c.Pointer(2))
	command := uintptr(getDescriptionLock)
	if c.Args[1] == syscall.F_SETLK {
		command = setDescriptionLock
		flags, _ := direct(syscall.SYS_FCNTL, c.Args[0], syscall.F_GETFL, 0)
		mode := flags & syscall.O_ACCMODE
		if (lock.Type == syscall.F_WRLCK && mode == syscall.O_RDONLY) || (lock.Type == syscall.F_RDLCK && mode == syscall.O_WRONLY) {
			return syscall.EBADF
		}
	}

	own, err := c.process.lockDescriptor(node, c.Args[0])
	if err != 0 {
		return err
	}
	if lock.Whence == io.SeekCurrent {
		position, _ := direct(syscall.SYS_LSEEK, c.Args[0], 0, io.SeekCurrent)
		direct(syscall.SYS_LSEEK, own, position, io.SeekStart)
	}
	lock.Pid = 0
	_, _, err = syscall.RawSyscall6(syscall.SYS_FCNTL, own, command, uintptr(unsafe.Pointer(&lock)), 0, 0, 0)
	if command == getDescriptionLock {
		*(*syscall.Flock_t)(c.Pointer(2)) = lock
	}
	return err
}

// lockDescriptor returns the descriptor of the process's recordLocks for a file that it has open as fd.
func (p *Process) lockDescriptor(node *inode, fd uintptr) (own uintptr, err syscall.Errno) {
	for _, l := range p.locks {
		if l.node == node {
			return l.fd, 0
		}
	}

	name := append([]byte(linkTo(int(fd))), 0)
	for _, mode := range []uintptr{syscall.O_RDWR, syscall.O_RDONLY, syscall.O_WRONLY} {
		own, _, err = syscall.RawSyscall6(syscall.SYS_OPENAT, atCurrent, uintptr(unsafe.Pointer(&name[0])), mode|syscall.O_CLOEXEC, 0, 0, 0)
		if err == 0 {
			p.locks = append(p.locks, recordLocks{node, own})
			break
		}
	}
	return own, err
}

// releaseLocks ends the process's record locks on a file, as the closing of any of its descriptors does.
func (p *Process) releaseLocks(node *inode) {
	if i := slices.IndexFunc(p.locks, func(l recordLocks) bool { return l.node == node }); i >= 0 {
		direct(syscall.SYS_CLOSE, p.locks[i].fd, 0, 0)
		p.locks = slices.Delete(p.locks, i, i+1)
	}
}
