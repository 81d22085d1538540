//go:build seaworthy_exact && !linux

package kernel

import "syscall"

const setDescriptionLock = syscall.F_SETLK

// trapSystemCalls does nothing, because system calls go through the C library here.
func trapSystemCalls() {}
