//go:build seaworthy_exact

package kernel

import "syscall"

// The system calls that package syscall does not name alike on all architectures.
const (
	sysFstatat       = syscall.SYS_NEWFSTATAT
	sysSyncfs        = 306
	sysRenameat2     = 316
	sysCopyFileRange = 326
	sysPreadv2       = 327
	sysPwritev2      = 328
	sysDup2          = syscall.SYS_DUP2
)

// modernize replaces an old system call, as libraries that were translated from C make them, with its successor.
func modernize(c *syscall.SimCall) {
	a := c.Args
	become := func(number uintptr, args ...uintptr) {
		c.Number = number
		c.Args = [6]uintptr{}
		copy(c.Args[:], args)
	}
	switch c.Number {
	case syscall.SYS_OPEN:
		become(syscall.SYS_OPENAT, atCurrent, a[0], a[1], a[2])
	case syscall.SYS_CREAT:
		become(syscall.SYS_OPENAT, atCurrent, a[0], syscall.O_CREAT|syscall.O_WRONLY|syscall.O_TRUNC, a[1])
	case syscall.SYS_STAT:
		become(sysFstatat, atCurrent, a[0], a[1])
	case syscall.SYS_LSTAT:
		become(sysFstatat, atCurrent, a[0], a[1], atNoFollow)
	case syscall.SYS_MKDIR:
		become(syscall.SYS_MKDIRAT, atCurrent, a[0], a[1])
	case syscall.SYS_RMDIR:
		become(syscall.SYS_UNLINKAT, atCurrent, a[0], atRemoveDir)
	case syscall.SYS_UNLINK:
		become(syscall.SYS_UNLINKAT, atCurrent, a[0])
	case syscall.SYS_LINK:
		become(syscall.SYS_LINKAT, atCurrent, a[0], atCurrent, a[1])
	case syscall.SYS_SYMLINK:
		become(syscall.SYS_SYMLINKAT, a[0], atCurrent, a[1])
	case syscall.SYS_CHMOD:
		become(syscall.SYS_FCHMODAT, atCurrent, a[0], a[1])
	case syscall.SYS_CHOWN:
		become(syscall.SYS_FCHOWNAT, atCurrent, a[0], a[1], a[2])
	case syscall.SYS_LCHOWN:
		become(syscall.SYS_FCHOWNAT, atCurrent, a[0], a[1], a[2], atNoFollow)
	case syscall.SYS_RENAME:
		become(sysRenameat2, atCurrent, a[0], atCurrent, a[1])
	case syscall.SYS_RENAMEAT:
		become(sysRenameat2, a[0], a[1], a[2], a[3])
	}
}
