package transport

import "syscall"

// errConnReset is the error of a connection that the other side has reset. Windows never returns syscall.ECONNRESET.
const errConnReset = syscall.WSAECONNRESET
