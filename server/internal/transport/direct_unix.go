//go:build unix

package transport

import (
	"net"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/system"
)

// directWriter writes to a socket without ever waiting for it. It is not safe for concurrent use.
type directWriter struct {
	raw     syscall.RawConn
	write   func(fd uintptr) bool // writes data, and sets written
	data    []byte
	written int

	other func([]byte) int // replaces all of the above
}

// newDirectWriter returns nil unless c is a plain TCP connection or a stream. A wrapper, such as TLS, must see every byte.
func newDirectWriter(c net.Conn) *directWriter {
	if s, ok := c.(system.Socket); ok && s.SimulatedSocket() != nil {
		return &directWriter{other: s.SimulatedSocket()}
	}
	if s, ok := c.(serverenv.Stream); ok {
		return &directWriter{other: s.TryWrite}
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	w := &directWriter{raw: raw}
	w.write = func(fd uintptr) bool {
		w.written, _ = syscall.Write(int(fd), w.data)
		return true
	}
	return w
}

// tryWrite writes as much of b as the socket accepts at once. It leaves errors to a normal write of the rest.
func (w *directWriter) tryWrite(b []byte) int {
	if w.other != nil {
		return w.other(b)
	}
	w.data, w.written = b, 0
	_ = w.raw.Write(w.write)
	w.data = nil
	return max(w.written, 0)
}
