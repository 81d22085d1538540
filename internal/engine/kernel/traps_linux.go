//go:build seaworthy_exact

package kernel

import "syscall"

// setDescriptionLock is F_OFD_SETLK.
const setDescriptionLock = 37

// trapSystemCalls intercepts the calls that programs make with or without packages os and net.
func trapSystemCalls() {
	syscall.Sim.Trap = trap
	for _, number := range []int{syscall.SYS_FSYNC, syscall.SYS_FDATASYNC, syscall.SYS_SOCKET, syscall.SYS_KILL} {
		syscall.Sim.Always[number] = true
	}
	syscall.Sim.Always[syscall.SYS_CLOCK_GETTIME] = options.Isolate
	syscall.Sim.Always[syscall.SYS_INOTIFY_INIT1] = options.Isolate
}

// isStandard reports whether a descriptor is standard input, output or error. All processes share those with the simulation,
// so none may close or replace them.
func isStandard(fd uintptr) bool { return fd <= 2 }

//go:norace
func trap(c syscall.SimCall) (r1, r2 uintptr, err syscall.Errno) {
	switch p := isolated(); {
	case c.Number == syscall.SYS_SOCKET:
		err = syscall.EPERM
	case c.Number == syscall.SYS_FSYNC || c.Number == syscall.SYS_FDATASYNC:
		err, _ = syncFile(int(c.Args[0])).(syscall.Errno)
	case c.Number == syscall.SYS_CLOSE && p != nil && isStandard(c.Args[0]):
	case c.Number == syscall.SYS_CLOSE && options.Isolate: // whoever closes it
		forgetDescriptor(c.Args[0])
		return c.Perform()
	case p != nil:
		r1, r2, err = p.systemCall(c)
	default:
		return c.Perform()
	}
	if err != 0 {
		return ^uintptr(0), 0, err
	}
	return r1, r2, 0
}
