//go:build unix

package transport

import (
	"net"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// socketWriter is the directWriter of a TCP connection.
type socketWriter struct {
	raw     syscall.RawConn
	write   func(fd uintptr) bool // writes data, and sets written
	data    []byte
	written int
}

// simulatedWriter is the directWriter of a simulated socket.
type simulatedWriter func([]byte) int

func (w simulatedWriter) TryWrite(b []byte) int { return w(b) }

// newDirectWriter returns nil unless c is a plain TCP connection or a stream. A wrapper, such as TLS, must see every byte.
func newDirectWriter(c net.Conn) directWriter {
	if s, ok := c.(system.Socket); ok && s.SimulatedSocket() != nil {
		return simulatedWriter(s.SimulatedSocket())
	}
	if s, ok := c.(serverenv.Stream); ok {
		return s
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	w := &socketWriter{raw: raw}
	w.write = func(fd uintptr) bool {
		w.written, _ = syscall.Write(int(fd), w.data)
		return true
	}
	return w
}

func (w *socketWriter) TryWrite(b []byte) int {
	w.data, w.written = b, 0
	_ = w.raw.Write(w.write)
	w.data = nil
	return max(w.written, 0)
}
