//go:build !windows

package transport

import "syscall"

// errConnReset is the error of a connection that the other side has reset.
const errConnReset = syscall.ECONNRESET
