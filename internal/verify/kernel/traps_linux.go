//go:build seaworthy_exact

package kernel

import "syscall"

// setDescriptionLock is F_OFD_SETLK.
const setDescriptionLock = 37

// trapSystemCalls intercepts the calls that programs make without packages os and net.
func trapSystemCalls() {
	const failed = ^uintptr(0)
	sync := func(fd uintptr) (_, _ uintptr, _ syscall.Errno) {
		if !syncFile(int(fd)) {
			return failed, 0, syscall.EBADF
		}
		return 0, 0, 0
	}
	traps := syscall.Sim.Traps[:]
	traps[syscall.SYS_FSYNC], traps[syscall.SYS_FDATASYNC] = sync, sync
	traps[syscall.SYS_SOCKET] = func(uintptr) (_, _ uintptr, _ syscall.Errno) { return failed, 0, syscall.EPERM }
}
