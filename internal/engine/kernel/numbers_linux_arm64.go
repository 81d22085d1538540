//go:build seaworthy_exact

package kernel

import "syscall"

// The system calls that package syscall does not name alike on all architectures.
const (
	sysFstatat       = syscall.SYS_FSTATAT
	sysSyncfs        = 267
	sysRenameat2     = 276
	sysCopyFileRange = 285
	sysPreadv2       = 286
	sysPwritev2      = 287
	sysDup2          = ^uintptr(0) // there is none
)

// modernize replaces an old system call with its successor.
func modernize(c *syscall.SimCall) {
	if c.Number == syscall.SYS_RENAMEAT {
		c.Number = sysRenameat2
		c.Args[4] = 0
	}
}
